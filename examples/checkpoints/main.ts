/** Saves 16 MiB while the trainer and a node crash: `node bin/run.js examples/checkpoints/main.ts`. */
import { randomBytes } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { testCluster } from '../../src/entries/testing.ts' // 'dure/testing' in a project of your own
import { Checkpoints } from './checkpoints.ts'

const weights = Array.from({ length: 32 }, () => randomBytes(512 << 10))
const tell = (error: Error): void => console.log(error.message)

function* untilTheCrash(): Iterable<Uint8Array> {
  yield* weights.slice(0, 20)
  throw new Error('the trainer crashes after 20 of 32 chunks')
}

await using cluster = await testCluster({ nodes: 3 })
const first = await Checkpoints.open(await cluster.open())
await first.save('epoch-7', untilTheCrash()).catch(tell)
await first.load('epoch-7').catch(tell)

const second = await Checkpoints.open(await cluster.open())
await cluster.kill(1)
const { sent, skipped } = await second.save('epoch-7', weights)
console.log(`node 1 is killed; another trainer skips ${skipped} chunks and sends ${sent}`)

await cluster.start(1)
const loaded = await buffer(await second.load('epoch-7'))
console.log(
  `${loaded.length >> 20} MiB are loaded, ${loaded.equals(Buffer.concat(weights)) ? 'equal to' : 'unlike'} what was saved`,
)
