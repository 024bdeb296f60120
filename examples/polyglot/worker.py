"""Processes top-ups: charges the customer's card, and adds the amount to their balance."""

import logging
import os
from urllib.request import Request

from dure import Dure, DureError, open_url

log = logging.getLogger(__name__)
dure = Dure(os.environ["DURE_URL"], os.environ["DURE_TOKEN"])


def charge_card(payment_id, amount):
    url = f"{os.environ['PAYMENTS_URL']}/charges?amount={amount}"
    open_url(Request(url, method="POST", headers={"Idempotency-Key": payment_id}), timeout=120).close()


def top_up(job):
    customer, amount = job["data"]["customer"], job["data"]["amount"]

    # A job runs at least once, so the payment provider deduplicates by the job's id.
    # A provider forgets its keys, so the receipt stops a job that is added again days later.
    if dure.get("receipts", job["id"]) is None:
        log.info("charging $%d to the card", amount)
        charge_card(job["id"], amount)

    log.info("requesting the lock account/%s", customer)
    with dure.lock(f"account/{customer}") as lock:
        balance = dure.get("balances", customer, 0) + amount
        receipt = {"keyspace": "receipts", "key": job["id"]}
        try:
            # The balance, the receipt and the event are written atomically, and only if there is no receipt yet.
            dure.post(
                "commit",
                holding=[lock],
                comparisons=[{**receipt, "version": None}],
                puts=[{**receipt, "value": amount}, {"keyspace": "balances", "key": customer, "value": balance}],
                events=[{"topic": "credited", "key": customer, "data": {"id": job["id"], "amount": amount}}],
            )
            log.info("credited $%d, balance $%d", amount, balance)
        except DureError as error:
            if error.code != "comparison-failed":
                raise
            log.info("%s is already credited, nothing written", job["id"])
    return {"worker": os.environ.get("WORKER_NAME", "python")}


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    dure.work("top-ups", top_up, lease_ms=int(os.environ.get("LEASE_MS", 30_000)))
