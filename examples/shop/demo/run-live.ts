import { describeAudit } from '../audit/audit.ts'
import { jsonClient } from '../common/json-client.ts'
import { SimulatedCustomers } from './simulated-customers.ts'
import type { Shop } from './start-shop.ts'

const ORDER_EVERY_MS = 1_000
const AUDIT_EVERY_MS = 60_000

/** Lets simulated customers order, and audits the shop even while its page is closed. */
export function runLive({ dure, api, audit, log }: Shop): Disposable {
  const customers = new SimulatedCustomers(api, jsonClient(dure.service('user').fetch))
  const ordering = setInterval(
    () => customers.takeTurn().catch((error: Error) => log.write(`simulated customer: ${error.message}`)),
    ORDER_EVERY_MS,
  )
  const auditing = setInterval(async () => {
    const report = await audit()
    if (report.verdict === 'unbalanced') console.error(describeAudit(report))
  }, AUDIT_EVERY_MS)
  return {
    [Symbol.dispose]() {
      clearInterval(ordering)
      clearInterval(auditing)
    },
  }
}
