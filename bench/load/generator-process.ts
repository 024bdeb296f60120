/**
 * The load generator. It runs in its own process, so that it shares no event loop with the servers or the harness.
 * `LoadGenerator` starts it and sends it commands over IPC. It exits when that channel closes.
 */
import { flushCompileCache } from 'node:module'
import { unreachable } from '../../src/foundation/assert.ts'
import { connect } from '../contenders/connect.ts'
import { connectCoordinator } from '../contenders/connect-coordinator.ts'
import { connectEvents } from '../contenders/connect-events.ts'
import { connectJobQueues } from '../contenders/connect-job-queues.ts'
import type { ContenderClient, LeaseHandle } from '../contenders/contender.ts'
import type { Coordinator } from '../contenders/coordinator.ts'
import type { EventPeer } from '../contenders/event-peer.ts'
import type { JobQueues } from '../contenders/job-queues.ts'
import { Histogram } from '../measurement/histogram.ts'
import { addArrivals } from './arrivals.ts'
import { type KeyValueClient, runClosedLoop } from './closed-loop.ts'
import { coordinate } from './coordinate.ts'
import { CountingWorker } from './counting-worker.ts'
import { FanOut } from './fan-out.ts'
import { grantLeases, keepAlive } from './keep-alives.ts'
import type { Answer, Order } from './load.ts'
import { PublishAtRate } from './publish-at-rate.ts'

let client: ContenderClient | undefined
let keyspace: KeyValueClient | undefined
let fanOut: FanOut | undefined
let leases: readonly LeaseHandle[] = []
let coordinators: Coordinator[] = []
let events: EventPeer | undefined
let publishing: PublishAtRate | undefined
let jobQueues: JobQueues | undefined
let worker: CountingWorker | undefined

process.on('disconnect', () => process.exit(0))
process.on('message', (order: Order) => {
  obey(order).then(answer, (error: unknown) =>
    answer({
      kind: 'failed',
      message: error instanceof Error ? (error.stack ?? error.message) : String(error),
    }),
  )
})

function answer(answer: Answer): void {
  process.send?.(answer)
}

async function obey(order: Order): Promise<Answer> {
  switch (order.kind) {
    case 'connect':
      await client?.close()
      client = await connect(order.target)
      return { kind: 'connected' }
    case 'connect-keyspace': {
      const { KeyspaceClient } = await import('../contenders/dure/keyspace-client.ts')
      keyspace = await KeyspaceClient.connect(order.addresses, order.keyspace)
      return { kind: 'connected' }
    }
    case 'run': {
      const latencies = new Histogram()
      const result = await runClosedLoop(keyspace ?? connected(), order.load, order.serverPids, latencies)
      return { kind: 'finished', result, latencies: latencies.toData() }
    }
    case 'watch':
      fanOut = await FanOut.start(connected(), order.watchers)
      return { kind: 'prepared' }
    case 'fan-out':
      if (fanOut === undefined) throw new Error('a load was requested before its watchers were started')
      return { kind: 'measured', result: await fanOut.run(order.load, order.serverPids) }
    case 'grant-leases':
      leases = await grantLeases(connected(), order.leases)
      return { kind: 'prepared' }
    case 'keep-alive':
      return {
        kind: 'measured',
        result: await keepAlive(connected(), leases, order.load, order.serverPids),
      }
    case 'connect-coordinators':
      for (const coordinator of coordinators) await coordinator.close()
      coordinators = []
      for (let i = 0; i < order.clients; i++) coordinators.push(await connectCoordinator(order.target))
      // Node writes this cache on exit, but a generator is killed. Later generators start much faster with it.
      flushCompileCache()
      return { kind: 'connected' }
    case 'coordinate':
      return { kind: 'measured', result: await coordinate(coordinators, order.load, order.serverPids) }
    case 'connect-events':
      events = await connectEvents(order.target, (event) => publishing?.handled(event))
      return { kind: 'connected' }
    case 'publish':
      if (events === undefined) throw new Error('events were requested before a connection was opened')
      publishing = new PublishAtRate(order.load)
      return { kind: 'measured', result: await publishing.run(events, order.serverPids) }
    case 'connect-jobs':
      jobQueues = await connectJobQueues(order.target)
      worker = new CountingWorker(jobQueues)
      flushCompileCache()
      return { kind: 'connected' }
    case 'add-arrivals':
      if (jobQueues === undefined) throw new Error('jobs were requested before a connection was opened')
      await addArrivals(jobQueues, order.load)
      return { kind: 'prepared' }
    case 'start-worker':
      await connectedWorker().start(order.queues, order.tuning)
      return { kind: 'prepared' }
    case 'job-progress':
      return { kind: 'job-progress', progress: connectedWorker().progress }
    case 'stop-worker':
      await connectedWorker().stop()
      return { kind: 'prepared' }
    default:
      return unreachable(order)
  }
}

function connected(): ContenderClient {
  if (client === undefined) throw new Error('a load was requested before a connection was opened')
  return client
}

function connectedWorker(): CountingWorker {
  if (worker === undefined) throw new Error('a worker was requested before a connection was opened')
  return worker
}
