/** Trains a model through a crash, and serves it through a network partition: `npm run example:ml`. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { DureError } from 'dure'
import { testCluster } from 'dure/testing'
import { currentCustomers, trainingSet } from './dataset.ts'
import { ExperimentLog } from './experiment-log.ts'
import { Model } from './model.ts'
import { Predictor } from './predictor.ts'
import { Registry } from './registry.ts'
import { checkpointsOf, loadModel, MODEL, openTraining } from './training.ts'

const EPOCHS = 6
const FATAL_EPOCH = 4
const say = (text: string): void => console.log(`   ${text}`)

await using cluster = await testCluster({ nodes: 3 })
const dure = await cluster.open()
const training = await openTraining(dure)

const startTrainer = (name: string, fatalEpoch = 0): ChildProcess =>
  fork(new URL('./trainer.ts', import.meta.url), [name, cluster.addresses.join(), String(fatalEpoch)]).once(
    'exit',
    (code) => {
      if (code) throw new Error(`${name} failed with exit code ${code}`)
    },
  )

console.log('1. A workflow trains a neural network, and saves a checkpoint after each epoch.')
const run = await training.start({ name: 'run-1', epochs: EPOCHS }, { id: 'run-1' })
using first = startTrainer('trainer A', FATAL_EPOCH)
await once(first, 'message')
first.kill('SIGKILL')

console.log(`\n2. Trainer A is killed before it saves epoch ${FATAL_EPOCH}. Its lease expires in 10 seconds.`)
using second = startTrainer('trainer B')
const version = await run.result()
second.disconnect()
await once(second, 'exit')
const uninterrupted = new Model()
for (let epoch = 1; epoch <= EPOCHS; epoch++) uninterrupted.train(trainingSet)
const trained = await loadModel(dure.blobs('weights'), 'run-1')
const isSame = Buffer.compare(trained.toBytes(), uninterrupted.toBytes()) === 0
say(`the weights ${isSame ? 'are identical to' : 'differ from'} those of an uninterrupted run`)
const kept: string[] = []
for await (const { key } of checkpointsOf(dure).list()) kept.push(key)
say(`checkpoints kept: ${kept.join(', ')}`)
say(`experiment log: ${(await (await ExperimentLog.open(dure)).lineage('run-1')).join(' → ')}`)

console.log(`\n3. Version ${version} is promoted. Servers on nodes 1 and 2 load it, and share a cache.`)
await new Registry(dure).promote(MODEL, version)
const clients = await Promise.all([1, 2].map((node) => cluster.open({ node })))
const servers = await Promise.all(clients.map((client) => Predictor.open(client)))
await Promise.all(servers.map((server) => server.reload()))
await servers[0]!.putFeatures(currentCustomers, { acknowledge: 3 })

async function predict(node: number, count: number): Promise<void> {
  const server = servers[node - 1]!
  const before = server.computations
  const found = await server.predict(currentCustomers.slice(0, count).map(({ id }) => id))
  const risks = found.filter((risk) => risk !== null)
  const computed = server.computations - before
  const atRisk = risks.filter((risk) => risk > 0.5).length
  say(
    `server ${node}  ${risks.length} customers, ${atRisk} at risk  (${computed} computed, ${risks.length - computed} cached)`,
  )
}
await predict(2, 20)
await predict(1, 20)

// A second version, so that there is a change for the registry to refuse.
const worker = await training.work()
const next = await (await training.start({ name: 'run-2', epochs: 10 }, { id: 'run-2' })).result()
await worker.close()

async function promoteOnNode1(): Promise<void> {
  try {
    await new Registry(clients[0]!).promote(MODEL, next)
    say(`the registry promotes version ${next}`)
  } catch (error) {
    if (!(error instanceof DureError)) throw error
    say(`the registry cannot promote version ${next} without a majority`)
  }
}

console.log(`\n4. Another run has registered version ${next}. A network partition isolates node 1.`)
await cluster.partition([[1], [2, 3]])
await cluster.leader({ among: [2, 3] })
await promoteOnNode1()
await predict(1, 50)
await predict(1, 50)

console.log('\n5. The partition heals.')
await cluster.heal()
say(`version ${(await new Registry(clients[0]!).live(MODEL)).version} is still live`)
await promoteOnNode1()
say(`server 1 loads version ${await servers[0]!.reload()}`)
await predict(1, 50)
