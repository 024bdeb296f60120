import { basename } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { cases } from '../../../src/ports/key-value/conformance/cases.ts'
import { type CaseResult, runCases } from '../../../src/ports/key-value/conformance/run-cases.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { pause } from '../../../src/proof/clusters/wait-for.ts'
import { checkObservedHistory } from '../../../src/proof/conformance/check-observed-history.ts'
import { EtcdCluster, etcdPrograms, openStore, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { TcpDoor } from '../../support/servers/tcp-door.ts'

/** Runs on each server version, and in more layouts than docs/reference/conformance.md lists. */
describe.runIf(requireEtcd())('the conformance cases on a real etcd', () => {
  describe.each(etcdPrograms.map((program) => [basename(program), program] as const))('%s', (_, program) => {
    describe.each([
      ['one member', 1, ''],
      ['three members, behind a key prefix', 3, 'tenant/'],
    ] as const)('%s', (_, size, keyPrefix) => {
      const cluster = new EtcdCluster({ program, size })
      const doors = new Map<KeyValueStore, readonly TcpDoor[]>()
      const results = new Map<string, CaseResult>()

      // The cases run concurrently, so that their real-time waits overlap.
      beforeAll(async () => {
        await cluster.start()
        const context = {
          open: async () => {
            const own = await Promise.all(cluster.endpoints.map(TcpDoor.before))
            const store = await openStore(cluster, {
              endpoints: own.map(({ endpoint }) => endpoint),
              keyPrefix,
            })
            doors.set(store, own)
            return store
          },
          prefix: 'conformance/',
          clock: { nowMs: () => performance.now(), sleep: pause },
          abandon: (store: KeyValueStore) => shut(doors.get(store)!),
          disturb: () => cluster.killLeader(),
          checkHistory: checkObservedHistory,
        }
        for (const result of await runCases(cases, context)) results.set(result.name, result)
      }, 240_000)
      afterAll(async () => {
        await Promise.all([...doors.keys()].map((store) => store.close({ timeoutMs: 0 })))
        await Promise.all([...doors.values()].map(shut))
        await cluster[Symbol.asyncDispose]()
      }, 30_000)

      it.each(cases.map(({ name, needs }) => [name, needs] as const))('%s', (name, needs) => {
        const { verdict, reason } = results.get(name)!
        // `change-marks.system.test.ts` covers what etcd does instead.
        expect(verdict, reason).toBe(needs?.includes('changeTracking') ? 'skipped' : 'ok')
      })
    })
  })
})

async function shut(doors: readonly TcpDoor[]): Promise<void> {
  await Promise.all(doors.map((door) => door[Symbol.asyncDispose]()))
}
