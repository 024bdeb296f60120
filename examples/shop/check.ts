/** Audits a running shop's money and stock: `node bin/run.js examples/shop/check.ts 127.0.0.1:7001`. */
import { Audit, describeAudit } from './audit/audit.ts'
import { openStore } from './common/store.ts'

await using dure = await openStore({ connect: (process.argv[2] ?? '127.0.0.1:7001').split(',') })
const report = await new Audit(dure).check()
console.log(describeAudit(report))
process.exitCode = { balanced: 0, unbalanced: 1, unknown: 2 }[report.verdict]
