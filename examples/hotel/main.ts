/** Compares ways to write and read bookings while replication is delayed: `npm run example:hotel`. */
import { testCluster } from 'dure/testing'
import { choices, openDesks, openSites } from './choices.ts'
import { findings, type Row } from './findings.ts'
import { NODES } from './in-turn-hotel.ts'
import { chooseText } from './language.ts'
import { quietDay } from './quiet-day.ts'
import { Report } from './report.ts'
import { rush } from './rush.ts'

const ROOMS = 12
const DELAY_MS = 100
/** Node 1 is left out, so that a majority of the replicas responds sooner than all of them. */
const SLOW_NODES = ['2', '3']

const text = chooseText(process.argv.slice(2))
const report = new Report(text)
console.log(report.introduction({ rooms: ROOMS, delayMs: DELAY_MS }))

await using cluster = await testCluster({ nodes: NODES.length })
const sites = await openSites(cluster)
await cluster.underTest.disturb!({ nodes: SLOW_NODES, delayMs: DELAY_MS })

console.log(report.tableHead())
const rows: Row[] = []
for (const choice of choices) {
  const desks = await openDesks(sites, choice)
  // The first calls also open connections and find the leader, which is not part of the comparison.
  await Promise.all(desks.map((desk, at) => desk.book(`warm-up-${at}`, 'guest')))
  const quiet = await quietDay(desks, ROOMS)
  // The desk at node 1 stays out of the rush: its messages are not delayed, so it could finish before the others ask.
  const row = { ...choice, quiet, rush: await rush(desks.slice(1), ROOMS) }
  rows.push(row)
  console.log(report.tableRow(row))
}
console.log(report.conclusion(findings(rows, text)))
