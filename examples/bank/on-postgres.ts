import { type ClusterUnderTest, testPostgres } from 'dure/testing'
import { openAt } from './store.ts'

/** One PostgreSQL server, behind the cluster interface that `prove.ts` injects faults into. */
export async function onPostgres() {
  const cleanup = new AsyncDisposableStack()
  const server = cleanup.use(await testPostgres())
  const underTest: ClusterUnderTest = {
    nodes: server.nodes,
    abilities: new Set(['kill', 'pause']),
    leader: () => server.leader(),
    kill: (node) => server.kill(node),
    start: (node) => server.start(node),
    pause: (node) => server.pause(node),
    resume: (node) => server.resume(node),
    cut: (cuts) => server.cutOff(cuts.map(({ to }) => to)),
  }
  return {
    nodes: server.nodes.map(Number),
    addresses: server.urls,
    underTest,
    open: async () => cleanup.use(await openAt(server.urls)),
    [Symbol.asyncDispose]: () => cleanup.disposeAsync(),
  }
}
