"""A client for Dure's HTTP API, with a job worker and a lock. It uses only the standard library."""

import json
import logging
import threading
import time
import traceback
from contextlib import contextmanager
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

log = logging.getLogger(__name__)

WAIT_MS = 20_000  # The duration of a long poll.


class DureError(Exception):
    """An error response. `code` is stable, for example "lease-lost"."""

    def __init__(self, status, code, message):
        super().__init__(f"{code}: {message}")
        self.status = status
        self.code = code


class Dure:
    def __init__(self, url, token):
        self._url = url.rstrip("/")
        self._headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}

    def get(self, keyspace, key):
        """Returns the JSON value of a key. Raises DureError with the status 404 if there is none."""
        return self._request(f"keys/{quote(key, safe='')}?keyspace={keyspace}")

    def post(self, path, **body):
        return self._request(path, json.dumps(body).encode())

    @contextmanager
    def lock(self, name, lease_ms=30_000):
        """Holds a lock for at most `lease_ms`. Pass the yielded value in the `holding` list of a commit."""
        path = f"locks/{quote(name, safe='')}"
        token = self.post(f"{path}/acquire", wait_ms=WAIT_MS, lease_ms=lease_ms)["token"]
        try:
            yield {"lock": name, "token": token}
        finally:
            self.post(f"{path}/release", token=token)

    def work(self, queue, handler, lease_ms=30_000):
        """Runs `handler(job)` for each job, forever. Its return value is the job's result."""
        while True:
            try:
                claimed = self.post(f"queues/{queue}/claim", wait_ms=WAIT_MS, lease_ms=lease_ms)
                for job in claimed["jobs"]:
                    self._run(queue, job, handler, lease_ms)
            except (DureError, OSError) as error:
                if isinstance(error, DureError) and error.status in (400, 401, 403, 404):
                    raise  # A wrong URL, token or queue name. Retrying cannot help.
                # A job that was not completed runs again when its lease expires.
                log.warning("request failed, retrying in a second: %s", error)
                time.sleep(1)

    def _run(self, queue, job, handler, lease_ms):
        log.info("claimed %s, attempt %d", job["id"], job["attempt"])
        try:
            with self._heartbeats(queue, job, lease_ms):
                result = handler(job)
        except Exception as error:
            log.exception("%s failed", job["id"])
            details = {"name": type(error).__name__, "message": str(error), "stack": traceback.format_exc()}
            self._send(queue, "fail", job, error=details)
            return
        outcome = self._send(queue, "complete", job, result=result)
        if outcome["ok"]:
            log.info("completed %s", job["id"])
        else:
            log.warning("completion of %s refused: %s", job["id"], outcome["code"])

    @contextmanager
    def _heartbeats(self, queue, job, lease_ms):
        done = threading.Event()

        def renew():
            while not done.wait(lease_ms / 3 / 1000):
                try:
                    if not self._send(queue, "heartbeat", job)["ok"]:
                        return  # The claim has ended, which `complete` will report.
                except (DureError, OSError) as error:
                    log.warning("heartbeat for %s failed: %s", job["id"], error)

        threading.Thread(target=renew, daemon=True).start()
        try:
            yield
        finally:
            done.set()

    def _send(self, queue, action, job, **fields):
        claim = {"id": job["id"], "token": job["token"], **fields}
        return self.post(f"queues/{queue}/{action}", jobs=[claim])["results"][0]

    def _request(self, path, body=None):
        request = Request(f"{self._url}/v1/{path}", body, self._headers)
        try:
            with urlopen(request, timeout=WAIT_MS / 1000 + 10) as response:
                return json.load(response)
        except HTTPError as error:
            with error:
                # A proxy or a middleware in front of Dure may respond without JSON.
                problem = json.load(error) if "json" in error.headers.get_content_type() else {}
            code = problem.get("code", f"http-{error.code}")
            raise DureError(error.code, code, problem.get("message", error.reason)) from None
