// `worker.ts RELEASE ADDRESS…`: one process of the shop. It responds to each message with the size of its heap.
import { connect, shop } from './shop.ts'

const [release, ...addresses] = process.argv.slice(2)
process.on('message', () => {
  gc!()
  process.send!(process.memoryUsage().heapUsed)
})
process.once('disconnect', () => process.exit(1))
const dure = await connect(addresses)
process.once('SIGTERM', () => dure.close({ timeoutMs: 10_000 }).then(() => process.exit()))
const { scheduleReports, work } = shop(dure, Number(release))
await work()
scheduleReports()
