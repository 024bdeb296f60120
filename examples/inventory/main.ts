/** Sells five lamps on both sides of a network partition, in two ways: `node bin/run.js examples/inventory/main.ts`. */
import { testCluster } from '../../src/entries/testing.ts' // 'dure/testing' in a project of your own
import { audit, type Correction } from './audit.ts'
import { EventualStock } from './eventual-stock.ts'
import { StrongStock } from './strong-stock.ts'

await using cluster = await testCluster({ nodes: 3 })
const dure = await cluster.open()
await EventualStock.create(dure, 3)
const clients = await Promise.all([1, 2, 3].map((node) => cluster.open({ node })))
const strong = clients.map((client) => new StrongStock(client))
const eventual = clients.map((client) => new EventualStock(client))
await strong[0]!.deliver('lamp', 5, 'd-1')
await eventual[0]!.deliver('lamp', 5, 'd-1')
await audit(eventual)

await cluster.partition([[1], [2, 3]])
await cluster.leader({ among: [2, 3] })
console.log('There are 5 lamps. Node 1 is cut off, and 4 customers come to each side.')
for (const [way, shops] of Object.entries({ strong, eventual })) {
  for (const node of [1, 2]) {
    let sold = 0
    try {
      for (const customer of [1, 2, 3, 4])
        if (await shops[node - 1]!.sell('lamp', `o-${node}-${customer}`)) sold++
      console.log(`${way}, node ${node}: sold ${sold}`)
    } catch (error) {
      console.log(`${way}, node ${node}: sold ${sold} (${(error as { code: string }).code})`)
    }
  }
}

await cluster.heal()
console.log('The partition is healed. The audit runs every second.')
let report: Correction[] = []
// The result of each run is stored, and `dure schedule list audit` shows it.
await using _auditing = dure.schedule(
  'audit',
  { everyMs: 1_000 },
  async () => (report = await audit(eventual)),
)
while (report.length === 0) await cluster.sleep(50)
for (const { sku, found, left } of report) {
  console.log(
    `${sku}: the nodes had ${found.join(', ')}; corrected to ${left}${left < 0 ? `, ${-left} oversold` : ''}`,
  )
}
