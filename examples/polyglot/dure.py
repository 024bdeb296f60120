"""A client for Dure's HTTP API, with a job worker and a lock. It uses only the standard library."""

import json
import logging
import threading
import time
import traceback
from contextlib import contextmanager
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import HTTPRedirectHandler, Request, build_opener

log = logging.getLogger(__name__)

WAIT_MS = 20_000  # The duration of a long poll.
ERROR_CHARACTERS_MAX = 4_000


class _NoRedirects(HTTPRedirectHandler):
    def redirect_request(self, *args):
        return None


# Like urlopen, but a redirect is an error. urlopen would turn a POST into a GET, and report its success.
open_url = build_opener(_NoRedirects).open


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

    def get(self, keyspace, key, default=None):
        """Returns the JSON value of a key, or `default` if there is none."""
        try:
            return self._request(f"keys/{quote(key, safe='')}?keyspace={keyspace}")
        except DureError as error:
            # The code, unlike the status, tells a missing key from a proxy's 404.
            if error.code == "not-found":
                return default
            raise

    def post(self, path, **body):
        return self._request(path, json.dumps(body, allow_nan=False).encode())

    @contextmanager
    def lock(self, name, lease_ms=30_000):
        """Holds a lock for at most `lease_ms`. Pass the yielded value in the `holding` list of a commit."""
        path = f"locks/{quote(name, safe='')}"
        token = self.post(f"{path}/acquire", wait_ms=WAIT_MS, lease_ms=lease_ms)["token"]
        try:
            yield {"lock": name, "token": token}
        finally:
            try:
                self.post(f"{path}/release", token=token)
            except (DureError, OSError) as error:
                # This must not replace the outcome of the work.
                log.warning("could not release %s, so it is held until its lease expires: %s", name, error)

    def work(self, queue, handler, lease_ms=30_000):
        """Runs `handler(job)` for each job, forever. Its return value is the job's result."""
        has_connected = False
        while True:
            try:
                claimed = self.post(f"queues/{queue}/claim", wait_ms=WAIT_MS, lease_ms=lease_ms)
                has_connected = True
                for job in claimed["jobs"]:
                    self._run(queue, job, handler, lease_ms)
            except (DureError, OSError) as error:
                # Once a claim has worked, a redirect or a 404 comes from a proxy, as during a deploy.
                permanent = (401, 403) if has_connected else (301, 308, 400, 401, 403, 404)
                if isinstance(error, DureError) and error.status in permanent:
                    raise  # A wrong URL, token or queue name. Retrying cannot help.
                # A job that was not completed runs again when its lease expires.
                log.warning("request failed, retrying in a second: %s", error)
                time.sleep(1)

    def _run(self, queue, job, handler, lease_ms):
        log.info("claimed %s, attempt %d", job["id"], job["attempt"])
        try:
            with self._heartbeats(queue, job, lease_ms):
                result = handler(job)
            outcome = self._send(queue, "complete", job, result=result)
        except Exception as error:
            # This includes a result that is not JSON or is too large. If the completion has taken effect although
            # its response was lost, the claim has ended, and `fail` changes nothing.
            log.exception("%s failed", job["id"])
            details = {
                "name": type(error).__name__,
                "message": str(error)[:ERROR_CHARACTERS_MAX],
                "stack": traceback.format_exc()[:ERROR_CHARACTERS_MAX],
            }
            self._send(queue, "fail", job, error=details)
            return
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
            with open_url(request, timeout=WAIT_MS / 1000 + 10) as response:
                return json.load(response)
        except HTTPError as error:
            with error:
                raise _error_of(error) from None
        except (HTTPException, json.JSONDecodeError, UnicodeDecodeError) as error:
            raise OSError(f"the response to {path} is incomplete or is not JSON: {error!r}") from error


def _error_of(response):
    try:
        problem = json.load(response)
        return DureError(response.code, problem["code"], problem["message"])
    except (HTTPException, ValueError, KeyError, TypeError):
        # A proxy or a middleware in front of Dure has its own format.
        return DureError(response.code, f"http-{response.code}", response.reason)
