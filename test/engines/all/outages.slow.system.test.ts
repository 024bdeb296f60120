import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { etcd } from '../../../src/entries/etcd.ts'
import { type Claim, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { EtcdCluster, etcdPrograms, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { startSecuredNode } from '../../support/servers/secured-node.ts'
import { isLong } from '../../support/size.ts'
import { expectOutageRules, livenessTimeoutMs, resultsOf, workOn } from './outage-suite.ts'

const RULES = 'ifDisconnected: continue survives a restart, and an aborted handler that returns runs again'
const timeout = 180_000
const options = { livenessTimeoutMs, logger: recordingLogger() }

describe.runIf(requirePostgres())('handlers that lose their lease on PostgreSQL', { timeout }, () => {
  let server: PostgresServer
  beforeAll(() => (server = new PostgresServer()).start(), timeout)
  afterAll(() => server[Symbol.asyncDispose]())

  test(RULES, async () => {
    const target = { url: server.url, schema: 'beside' }
    const connect = () => open({ engine: postgres(target), ...options })
    await using dure = await connect()
    await expectOutageRules({
      dure,
      rivals: [connect, connect],
      async restart(until) {
        await server.kill()
        await until
        await server.start()
      },
    })
  })

  test.for(isLong ? [1, 3] : [1])(
    'a job and a step finish once after %i blocks of the event loop',
    async (count) => {
      const logger = recordingLogger()
      await using dure = await open({ engine: postgres({ url: server.url }), livenessTimeoutMs, logger })
      const unblocked = Promise.withResolvers<void>()
      let calls = 0
      const renders = await workOn(dure, `renders-${count}`, async ({ signal }) => {
        if (++calls === 2) {
          for (let block = 0; block < count; block++) {
            await sleep(50)
            Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, livenessTimeoutMs + 1_000)
          }
          unblocked.resolve()
        }
        await unblocked.promise
        return sleep(1_000, 'uploaded', { signal })
      })
      expect([await resultsOf(await renders.add('a')), calls]).toEqual([['uploaded', 'uploaded'], 2])
      await expect.poll(logger.events, { timeout }).toContain('session-lost')
    },
  )

  test('an event and a scheduled run confirm their work after a block of the event loop', async () => {
    const engine = postgres({ url: server.url, schema: 'blocked' })
    await using dure = await open({ engine, ...options })
    const reports = dure.keyspace('reports')
    const bothStarted = Promise.withResolvers<void>()
    const calls: string[] = []
    const report = async (name: string, claim: Claim) => {
      if (calls.push(name) === 2) {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, livenessTimeoutMs + 1_000)
        bothStarted.resolve()
      }
      await bothStarted.promise
      await dure.transact(
        (tx) => {
          tx.put(reports, name, true)
          tx.confirm(claim)
        },
        { timeoutMs: timeout },
      )
    }
    const orders = dure.topic('orders')
    await orders.subscribe('report', (event) => report('event', event))
    await orders.publish(1)
    dure.schedule('report', { everyMs: 1_000 }, (run) => calls.includes('run') || report('run', run))
    const exists = async (name: string) => (await reports.get(name)).exists
    await expect.poll(() => Promise.all(['event', 'run'].map(exists)), { timeout }).toEqual([true, true])
    expect(calls.toSorted()).toEqual(['event', 'run'])
  })
})

describe.runIf(requireEtcd())('handlers that lose their lease on etcd', { timeout }, () => {
  test(RULES, async () => {
    await using cluster = new EtcdCluster({ program: etcdPrograms[0]!, size: 1 })
    await cluster.start()
    const connect = () => open({ engine: etcd({ endpoints: cluster.endpoints }), ...options })
    await using dure = await connect()
    await expectOutageRules({
      dure,
      rivals: [connect],
      async restart(until) {
        cluster.kill(0)
        await until
        await cluster.restart(0)
      },
    })
  })
})

describe("handlers that lose their lease on a secured cluster, with a worker's roles", { timeout }, () => {
  test(RULES, async ({ onTestFinished }) => {
    const node = await startSecuredNode()
    onTestFinished(node.stop)
    const roles = ['kept', 'quiet'].flatMap((name) => [`worker:${name}`, `writer:+saga/${name}`])
    const { dure, connectAgain, refusals } = await node.user(roles, { livenessTimeoutMs })
    await expectOutageRules({
      dure,
      admin: node.admin,
      rivals: [connectAgain, connectAgain],
      restart: node.restart,
    })
    expect(refusals()).toEqual([])
  })
})
