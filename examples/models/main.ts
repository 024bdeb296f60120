/** Three servers share a registry, a log of experiments and a cache: `node bin/run.js examples/models/main.ts`. */
import { testCluster } from '../../src/entries/testing.ts' // 'dure/testing' in a project of your own
import { ExperimentLog } from './experiment-log.ts'
import { InferenceCache } from './inference-cache.ts'
import { Registry } from './registry.ts'

await using cluster = await testCluster({ nodes: 3 })
const servers = await Promise.all([1, 2, 3].map((node) => cluster.open({ node })))

const registries = servers.map((server) => new Registry(server))
const versions = await Promise.all(registries.map((each, i) => each.register('spam', `run-${i}.bin`)))
await registries[0]!.promote('spam', 2)
const version = await registries[2]!.live('spam')
console.log(
  `registry: three servers at once got the versions ${versions.sort().join(', ')}; ${version} is live`,
)

const logs: ExperimentLog[] = []
for (const server of servers) logs.push(await ExperimentLog.open(server))
await logs[0]!.note('run-1', { text: 'trained' })
await logs[1]!.note('test-1', { text: 'evaluated', after: 'run-1' })
console.log(`log: two servers wrote, and the third reads: ${(await logs[2]!.lineage('test-1')).join(' → ')}`)

let computations = 0
/** Simulates a slow model. */
async function isSpam({ input }: { readonly input: string }): Promise<boolean> {
  computations++
  await cluster.sleep(500)
  return input.includes('prize')
}
const caches = servers.map((server) => new InferenceCache(server, isSpam))
const question = { model: 'spam', version, input: 'You have won a prize' }
const answers = await Promise.all(Array.from({ length: 300 }, (_, i) => caches[i % 3]!.ask(question)))
console.log(`cache: ${answers.length} callers on three servers, ${computations} computation`)
