"""A user of FireEdge."""

import requests


def list_vms(address: str, session: str) -> set[int] | None:
    """The ids of the user's VMs; ``None`` while FireEdge does not let the user in."""
    if (data := _read(address, session, "vmpool/info")) is None:
        return None
    vms = data["VM_POOL"]["VM"]
    return {int(vm["ID"]) for vm in (vms if isinstance(vms, list) else [vms])}


def read_views(address: str, session: str) -> dict[str, list[dict]] | None:
    """The user's views, each with its tabs and actions."""
    data = _read(address, session, "sunstone/views")
    return data and data["views"]


def _read(address: str, session: str, path: str) -> dict | None:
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
            answer = browser.get(f"{api}/{path}", timeout=30)
        except requests.RequestException:
            return None
    return answer.json()["data"] if answer.ok else None
