/** Consistency or availability during a network partition: `node scripts/run.js examples/shop/lessons/overselling.ts`. */
import { DureError } from 'dure'
import { testCluster } from 'dure/testing'
import { auditStock, type Correction } from './audit-stock.ts'
import { EventualStock } from './eventual-stock.ts'
import { StrongStock } from './strong-stock.ts'

const SKU = 'ceramics/teapot'

await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1 })
const dure = await cluster.open()
await EventualStock.create(dure, 3)
const clients = await Promise.all(cluster.nodes.map((node) => cluster.open({ node })))
const strong = clients.map((client) => new StrongStock(client))
const eventual = clients.map((client) => new EventualStock(client))
await strong[0]!.fill(SKU, 5)
await eventual[0]!.deliver(SKU, 5, 'd-1')
await auditStock(eventual)

await cluster.partition([[1], [2, 3]])
await cluster.leader({ among: [2, 3] })
console.log('There are 5 teapots. Node 1 is cut off, and 4 customers come to each side.')
for (const [kind, stocks] of Object.entries({ strong, eventual })) {
  for (const node of [1, 2]) {
    let sold = 0
    try {
      for (const customer of [1, 2, 3, 4])
        if (await stocks[node - 1]!.sell(SKU, `o-${node}-${customer}`)) sold++
      console.log(`${kind}, node ${node}: sold ${sold}`)
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      console.log(`${kind}, node ${node}: sold ${sold} (${error.code})`)
    }
  }
}

await cluster.heal()
console.log('The partition is healed. The audit runs every second.')
const corrections: Correction[] = []
await using _auditing = dure.schedule('audit', { everyMs: 1_000 }, async () => {
  corrections.push(...(await auditStock(eventual)))
})
while (corrections.length === 0) await cluster.sleep(50)
for (const { sku, found, left } of corrections)
  console.log(
    `${sku}: the nodes had ${found.join(', ')}; corrected to ${left}, ${Math.max(0, -left)} oversold`,
  )
