"""A user of FireEdge."""

import requests


def list_vms(address: str, session: str) -> set[int] | None:
    """Log in, and list the ids of the VMs; ``None`` while FireEdge does not let the user in."""
    user, _, password = session.partition(":")
    api = f"http://{address}:2616/fireedge/api"
    with requests.Session() as browser:
        browser.trust_env = False
        try:
            login = browser.post(f"{api}/auth", json={"user": user, "token": password}, timeout=30)
            if not login.ok:
                return None
            # 6.10 answers with a token; 7.4 sets a cookie.
            if token := login.json()["data"].get("token"):
                browser.headers["Authorization"] = f"Bearer {token}"
            pool = browser.get(f"{api}/vmpool/info", timeout=30)
        except requests.RequestException:
            return None
    if not pool.ok:
        return None
    vms = pool.json()["data"]["VM_POOL"]["VM"]
    return {int(vm["ID"]) for vm in (vms if isinstance(vms, list) else [vms])}
