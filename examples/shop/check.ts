/**
 * Audits a running shop: `node scripts/run.js examples/shop/check.ts http://127.0.0.1:8100`. With the address of its store
 * instead, such as `127.0.0.1:7001`, it checks only the money and the stock, because only the storefront knows which
 * orders it has acknowledged.
 */
import { parseArgs } from 'node:util'
import type { Dure } from 'dure'
import { Audit, type AuditReport, describeAudit } from './audit/audit.ts'
import { parseDatabases } from './common/databases.ts'
import { jsonClient } from './common/json-client.ts'
import type { ServiceName } from './common/service.ts'
import { openStore } from './common/store.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { database: { type: 'string', multiple: true } },
})
const [address = '127.0.0.1:7001'] = positionals
const report = await (/^https?:/.test(address) ? askStorefront() : auditStores())
console.log(describeAudit(report))
process.exitCode = { balanced: 0, unbalanced: 1, unknown: 2 }[report.verdict]

function askStorefront(): Promise<AuditReport> {
  const storefront = jsonClient((path, init) => fetch(new URL(path, address), init))
  return storefront<AuditReport>('GET', '/demo/audit').catch((error: Error) => ({
    verdict: 'unknown',
    reason: `no shop responds at ${address} (${error.message}): use the address that npm start has printed`,
  }))
}

async function auditStores(): Promise<AuditReport> {
  await using cleanup = new AsyncDisposableStack()
  const dure = cleanup.use(await openStore({ connect: address.split(',') }))
  const own = new Map<ServiceName, Dure>()
  for (const [name, url] of parseDatabases(values.database)) {
    if (url === undefined) throw new Error(`--database ${name} has no URL: use ${name}=postgres://…`)
    own.set(name, cleanup.use(await openStore({ connect: [url] })))
  }
  return await new Audit(dure, own).check()
}
