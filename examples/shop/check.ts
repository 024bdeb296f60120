/** Audits a running shop's money and stock: `node bin/run.js examples/shop/check.ts 127.0.0.1:7001`. */
import { parseArgs } from 'node:util'
import type { Dure } from 'dure'
import { Audit, describeAudit } from './audit/audit.ts'
import { parseDatabases } from './common/databases.ts'
import type { ServiceName } from './common/service.ts'
import { openStore } from './common/store.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { database: { type: 'string', multiple: true } },
})
await using cleanup = new AsyncDisposableStack()
const dure = cleanup.use(await openStore({ connect: (positionals[0] ?? '127.0.0.1:7001').split(',') }))
const own = new Map<ServiceName, Dure>()
for (const [name, url] of parseDatabases(values.database)) {
  if (url === undefined) throw new Error(`--database ${name} has no URL: use ${name}=postgres://…`)
  own.set(name, cleanup.use(await openStore({ connect: [url] })))
}
const report = await new Audit(dure, own).check()
console.log(describeAudit(report))
process.exitCode = { balanced: 0, unbalanced: 1, unknown: 2 }[report.verdict]
