import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { etcd } from '../../../src/entries/etcd.ts'
import { type Dure, type DureError, open } from '../../../src/entries/index.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { EtcdAdmin } from '../../support/servers/etcd-admin.ts'
import { EtcdCluster, etcdPrograms, openStore, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { until } from '../../support/waiting.ts'

const upTo = (length: number) => Array.from({ length }, (_, i) => i)
const patiently = { timeoutMs: 30_000 }

describe.runIf(requireEtcd())('at the limits of etcd', { timeout: 90_000 }, () => {
  const cluster = new EtcdCluster({ program: etcdPrograms[0]! })
  let dure: Dure
  let admin: EtcdAdmin
  beforeAll(async () => {
    await cluster.start()
    admin = new EtcdAdmin(cluster.endpoints[0]!)
    dure = await open({ engine: etcd({ endpoints: cluster.endpoints }) })
  }, 60_000)
  afterAll(async () => {
    await dure.close()
    await cluster[Symbol.asyncDispose]()
  })

  test('a batch of jobs that is too large for etcd runs again in smaller batches', async () => {
    const queue = dure.queue<number>('pages')
    const pages = dure.keyspace<string>('pages')
    await queue.addMany(upTo(4))
    await using _worker = await queue.workMany(
      (jobs) =>
        dure.transact((tx) => {
          for (const job of jobs) {
            tx.put(pages, job.id, 'x'.repeat(450_000))
            tx.confirm(job)
          }
        }, patiently),
      { size: 4, attempts: 1 },
    )
    await expect
      .poll(() => queue.count(), { timeout: 30_000 })
      .toMatchObject({ waiting: 0, delayed: 0, running: 0 })
    expect((await queue.count()).failed).toBe(0)
  })

  test('a snapshot that does not fit beside its events is postponed', async () => {
    const drafts = dure.eventStore('drafts', {
      initial: '',
      evolve: (text, event: { text: string }) => text + event.text,
      snapshot: { every: 1, version: 1 },
    })
    await drafts.decide('a', () => [{ text: 'x'.repeat(600_000) }], patiently)
    expect((await drafts.get('a')).length).toBe(1)
  })

  test('a replay of a topic or a stream continues after a compaction', async () => {
    const counts = dure.eventStore('counts', { initial: 0, evolve: (_, event: { n: number }) => event.n })
    const topic = dure.topic<{ n: number }>('numbers')
    // More rows than the first page of a range read has.
    const numbers = upTo(135)
    for (const n of numbers) await Promise.all([counts.decide('a', () => [{ n }]), topic.publish({ n })])
    for (const events of [counts.events('a'), topic.read({ follow: false })]) {
      const seen: number[] = []
      for await (const { data } of events)
        if (seen.push(data.n) === 1) await admin.compact((await dure.keyspace('other').put('a', 1)).version)
      expect(seen).toEqual(numbers)
    }
  })

  test('a full etcd accepts deletes, and an election waits for space', async () => {
    const rows = dure.keyspace<number>('rows')
    await rows.put('a', 1)
    await admin.setFull(true)
    const troubles: unknown[] = []
    await using late = await open({
      engine: etcd({ endpoints: cluster.endpoints }),
      logger: { ...console, error: (fields: unknown) => void troubles.push(fields) },
    })
    await using election = late.elect('billing', () => undefined)
    await until(() => troubles.length > 0, 'the full store is reported')
    expect(await late.keyspace('rows').delete('a')).toEqual({ existed: true })
    await admin.setFull(false)
    await until(() => election.isLeading, 'the candidate leads')
  })

  test('of the writes that exhaust the quota, exactly the acknowledged ones are applied', async () => {
    const args = ['--quota-backend-bytes', `${1 << 20}`, '--backend-batch-limit', '1']
    await using small = new EtcdCluster({ program: etcdPrograms[0]!, args })
    await small.start()
    await using store = await openStore(small)
    const fill = async (writer: number) => {
      for (let i = 0; ; i++) {
        const key = `${writer}/${i}`
        const options = { ...patiently, ...(writer % 2 === 0 && { idempotencyKey: key }) }
        const error = await store.put(utf8(key), new Uint8Array(20_000), options).then(
          () => undefined,
          (thrown: DureError) => thrown,
        )
        // On a loaded machine, an attempt that timed out leaves the outcome unknown.
        if (error?.outcome !== 'unknown')
          expect((await store.get(utf8(key), patiently)).exists).toBe(error === undefined)
        if (error !== undefined) return error.code
      }
    }
    expect(new Set(await Promise.all(upTo(32).map(fill)))).toEqual(new Set(['disk']))
  })
})
