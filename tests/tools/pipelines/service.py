"""A fake of the GitHub and GitLab API endpoints that the pipeline scripts call, on loopback."""

import json
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from tests.tools.pipelines.runner import git

REPOSITORY = "cloud/zones"
#: Items per page, regardless of the request.
PAGE = 100


@dataclass
class Service:
    """The state of the code host.

    :ivar origin: the repository.
    :ivar tokens: user names by the header and value that authenticate them.
    :ivar comments: of one pull request, each with ``id``, ``author`` and ``body``.
    :ivar files: artifacts, by id (GitHub) or by ref, job and path (GitLab).
    :ivar proposed: pull requests that were opened through the API.
    :ivar leaked: token headers that reached the artifact store, which must get none.
    """

    origin: Path
    tokens: dict[tuple[str, str], str]
    comments: list[dict] = field(default_factory=list)
    pulls: list[dict] = field(default_factory=list)
    runs: list[dict] = field(default_factory=list)
    artifacts: list[dict] = field(default_factory=list)
    files: dict[object, bytes] = field(default_factory=dict)
    requests: list[tuple[str, str]] = field(default_factory=list)
    proposed: list[dict] = field(default_factory=list)
    leaked: list[str] = field(default_factory=list)
    port: int = 0

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def user(self, headers) -> str | None:
        """The authenticated user, if any."""
        known = ((headers.get(name), user) for (name, _), user in self.tokens.items())
        values = {value: user for (_, value), user in self.tokens.items()}
        return next((user for value, user in known if values.get(value) == user), None)

    def write(self, author: str, body: str) -> dict:
        """Add a comment."""
        comment = {"id": 1000 + len(self.comments), "author": author, "body": body}
        self.comments.append(comment)
        return comment

    def by(self, author: str) -> list[str]:
        """The bodies of an author's comments."""
        return [c["body"] for c in self.comments if c["author"] == author]

    def commit_file(self, parent: str, path: str, content: str, message: str) -> str:
        """A commit that changes one file; no branch has it yet."""
        tree = self.write_tree(parent, path, content)
        return git(self.origin, "commit-tree", tree, "-p", parent, "-m", message)

    def write_tree(self, base: str, path: str, content: str) -> str:
        """The files of ``base``, with one of them changed."""
        (self.origin / ".git/blob").write_text(content)
        blob = git(self.origin, "hash-object", "-w", ".git/blob")
        git(self.origin, "read-tree", "--index-output=.git/other", base)
        place = f"100644,{blob},{path}"
        git(self.origin, "update-index", "--add", "--cacheinfo", place, index=".git/other")
        return git(self.origin, "write-tree", index=".git/other")


class Handler(BaseHTTPRequestHandler):
    """One request."""

    service: Service

    def log_message(self, *_: object) -> None:
        """Nothing is logged."""

    def do_GET(self) -> None:
        self._answer("GET")

    def do_POST(self) -> None:
        self._answer("POST")

    def do_PATCH(self) -> None:
        self._answer("PATCH")

    def do_PUT(self) -> None:
        self._answer("PUT")

    def _answer(self, method: str) -> None:
        place = urlsplit(self.path)
        query = {key: values[0] for key, values in parse_qs(place.query).items()}
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.service.requests.append((method, place.path))
        if place.path.startswith("/blob/"):
            self.service.leaked += [
                h for h in ("Authorization", "PRIVATE-TOKEN") if h in self.headers
            ]
            self._send(200, self.service.files[int(place.path.removeprefix("/blob/"))])
            return
        user = self.service.user(self.headers)
        if user is None:
            self._send(401, b'{"message": "Bad credentials"}')
            return
        status, answer = route(self.service, user, f"{method} {place.path}", query, body)
        if status == 302:
            self.send_response(302)
            self.send_header("Location", str(answer))
            self.end_headers()
            return
        self._send(status, answer if isinstance(answer, bytes) else json.dumps(answer).encode())

    def _send(self, status: int, content: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)


def route(
    service: Service, user: str, request: str, query: dict[str, str], body: bytes
) -> tuple[int, object]:
    """Status and answer of a request."""
    for pattern, answer in (*GITHUB, *GITLAB):
        match = re.fullmatch(pattern, request)
        if match:
            return answer(service, user, match, query, json.loads(body) if body else {})
    return 404, {"message": f"not found: {request}"}


def _page(items: list, query: dict[str, str]) -> list:
    first = PAGE * (int(query.get("page", 1)) - 1)
    return items[first : first + PAGE]


# GitHub


def _github(comment: dict) -> dict:
    url = f"https://example.org/comment/{comment['id']}"
    return {**comment, "user": {"login": comment["author"]}, "html_url": url}


def _list(service, _user, _match, query, _body):
    return 200, [_github(comment) for comment in _page(service.comments, query)]


def _post(service, user, _match, _query, body):
    return 201, _github(service.write(user, body["body"]))


def _patch(service, _user, match, _query, body):
    comment = next(c for c in service.comments if c["id"] == int(match["id"]))
    comment["body"] = body["body"]
    return 200, _github(comment)


def _pulls(service, _user, match, _query, _body):
    shas = ("merge_commit_sha", "head_sha")
    found = [p for p in service.pulls if match["sha"] in [p.get(key) for key in shas]]
    return 200, [{**p, "base": {"ref": p["base"]}, "head": {"sha": p["head_sha"]}} for p in found]


def _runs(service, _user, match, query, _body):
    found = [
        {**run, "head_repository": {"full_name": run["from"]}}
        for run in service.runs
        if run["workflow"] == match["workflow"]
        and run["head_sha"] == query["head_sha"]
        and run["event"] == query["event"]
    ]
    return 200, {"workflow_runs": found}


def _artifacts(service, _user, match, query, _body):
    found = [
        a for a in service.artifacts if a["run"] == int(match["run"]) and a["name"] == query["name"]
    ]
    return 200, {"artifacts": found}


def _zip(service, _user, match, _query, _body):
    # GitHub redirects to another host too.
    return 302, f"http://localhost:{service.port}/blob/{match['id']}"


def _tree(service, _user, _match, _query, body):
    (entry,) = body["tree"]
    assert (entry["mode"], entry["type"]) == ("100644", "blob")
    return 201, {"sha": service.write_tree(body["base_tree"], entry["path"], entry["content"])}


def _commit(service, _user, _match, _query, body):
    (parent,) = body["parents"]
    words = ("commit-tree", body["tree"], "-p", parent, "-m", body["message"])
    return 201, {"sha": git(service.origin, *words)}


def _matching_refs(service, _user, match, _query, _body):
    refs = git(service.origin, "for-each-ref", "--format=%(refname)").split()
    return 200, [{"ref": ref} for ref in refs if ref.startswith(f"refs/{match['ref']}")]


def _new_ref(service, _user, _match, _query, body):
    if git(service.origin, "for-each-ref", body["ref"]):
        return 422, {"message": "Reference already exists"}
    git(service.origin, "update-ref", body["ref"], body["sha"])
    return 201, body


def _move_ref(service, _user, match, _query, body):
    assert body["force"] is True
    git(service.origin, "update-ref", f"refs/{match['ref']}", body["sha"])
    return 200, {"ref": f"refs/{match['ref']}"}


def _blob(service, _user, match, query, _body):
    path = match["path"].replace("%2F", "/")
    blob = git(service.origin, "rev-parse", f"{query['ref']}:{path}")
    return 200, {"sha": blob, "blob_id": blob}


def _proposed(service, _user, _match, query, _body):
    branch = query["head"].removeprefix(f"{REPOSITORY.partition('/')[0]}:")
    return 200, [pull for pull in service.proposed if pull["head"] == branch]


def _propose(service, _user, _match, _query, body):
    more = {"number": 7, "iid": 7, "source_project_id": 42, "html_url": "", "web_url": ""}
    service.proposed.append({**body, **more})
    return 201, service.proposed[-1]


def _update_proposal(service, _user, _match, _query, body):
    service.proposed[-1] |= body
    return 200, service.proposed[-1]


_REPO = f"/repos/{REPOSITORY}"
GITHUB = (
    (rf"GET {_REPO}/issues/7/comments", _list),
    (rf"POST {_REPO}/issues/7/comments", _post),
    (rf"PATCH {_REPO}/issues/comments/(?P<id>\d+)", _patch),
    (rf"GET {_REPO}/commits/(?P<sha>\w+)/pulls", _pulls),
    (rf"GET {_REPO}/actions/workflows/(?P<workflow>[\w.-]+)/runs", _runs),
    (rf"GET {_REPO}/actions/runs/(?P<run>\d+)/artifacts", _artifacts),
    (rf"GET {_REPO}/actions/artifacts/(?P<id>\d+)/zip", _zip),
    (rf"GET {_REPO}/contents/(?P<path>.+)", _blob),
    (rf"POST {_REPO}/git/trees", _tree),
    (rf"POST {_REPO}/git/commits", _commit),
    (rf"GET {_REPO}/git/matching-refs/(?P<ref>.+)", _matching_refs),
    (rf"POST {_REPO}/git/refs", _new_ref),
    (rf"PATCH {_REPO}/git/refs/(?P<ref>.+)", _move_ref),
    (rf"GET {_REPO}/pulls", _proposed),
    (rf"POST {_REPO}/pulls", _propose),
    (rf"PATCH {_REPO}/pulls/7", _update_proposal),
)

# GitLab


def _gitlab(comment: dict) -> dict:
    return {**comment, "author": {"username": comment["author"]}}


def _user(_service, user, _match, _query, _body):
    return 200, {"username": user}


def _notes(service, _user, _match, query, _body):
    return 200, [_gitlab(comment) for comment in _page(service.comments, query)]


def _note(service, user, _match, _query, body):
    return 201, _gitlab(service.write(user, body["body"]))


def _merge_requests(service, user, match, _query, _body):
    if user == "job":
        return 403, {"message": "403 Forbidden"}
    shas = ("merge_commit_sha", "squash_commit_sha", "sha")
    return 200, [p for p in service.pulls if match["sha"] in [p.get(key) for key in shas]]


def _raw(service, _user, match, query, _body):
    ref = match["ref"].replace("%2F", "/")
    found = service.files.get((ref, query["job"], match["path"]))
    return (200, found) if found is not None else (404, {"message": "404 Not Found"})


def _commit_file(service, _user, _match, _query, body):
    (action,) = body["actions"]
    start, path = body["start_sha"], action["file_path"]
    exists = path in git(service.origin, "ls-tree", "-r", "--name-only", start).split()
    if body["force"] is not True or exists != (action["action"] == "update"):
        return 400, {"message": "A file with this name already exists, or doesn't"}
    sha = service.commit_file(start, path, action["content"], body["commit_message"])
    git(service.origin, "update-ref", f"refs/heads/{body['branch']}", sha)
    return 201, {"id": sha}


def _opened(service, _user, _match, query, _body):
    assert query["state"] == "opened"
    return 200, [p for p in service.proposed if p["source_branch"] == query["source_branch"]]


GITLAB = (
    (r"GET /user", _user),
    (r"GET /projects/42/merge_requests/7/notes", _notes),
    (r"POST /projects/42/merge_requests/7/notes", _note),
    (r"PUT /projects/42/merge_requests/7/notes/(?P<id>\d+)", _patch),
    (r"GET /projects/42/repository/commits/(?P<sha>\w+)/merge_requests", _merge_requests),
    (r"POST /projects/42/repository/commits", _commit_file),
    (r"GET /projects/42/repository/files/(?P<path>[^/]+)", _blob),
    (r"GET /projects/42/merge_requests", _opened),
    (r"POST /projects/42/merge_requests", _propose),
    (r"PUT /projects/42/merge_requests/7", _update_proposal),
    (r"GET /projects/42/jobs/artifacts/(?P<ref>[^/]+)/raw/(?P<path>[\w.]+)", _raw),
)


@contextmanager
def serving(service: Service) -> Iterator[Service]:
    """Serve on loopback for the duration of the block."""
    handler = type("Bound", (Handler,), {"service": service})
    server = ThreadingHTTPServer(("127.0.0.1", 0), handler)
    service.port = server.server_address[1]
    thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
    thread.start()
    try:
        yield service
    finally:
        server.shutdown()
        server.server_close()
        thread.join(10)
