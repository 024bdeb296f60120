import { expect, test } from 'vitest'
import { PROTOCOL_VERSION_MAX } from '../../src/cluster/wire/protocol-version.ts'
import { type Dure, open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { migrateCluster } from '../support/clusters/migrate-cluster.ts'
import { openRelease, PREVIOUS_PROTOCOL_VERSION, previousRelease } from '../support/releases/release.ts'
import { eventually } from '../support/waiting.ts'

/** Jobs that are completed before the upgrade takes its next step. */
const JOBS_PER_STEP = 40
const BACKLOG_MAX = 100

test('three nodes of the previous release are upgraded one by one while its workers run jobs, and each job is completed once', async () => {
  const release = openRelease(previousRelease)
  const upgraded = new Set<number>()
  await using cluster = await ProcessCluster.start({
    programOf: (node) => (upgraded.has(node) ? undefined : release.program),
  })
  const versionsInUse = async () =>
    (await Promise.all(cluster.nodes.map((node) => cluster.status(node)))).map(
      (status) => status.protocol_version,
    )
  await eventually(versionsInUse).toEqual(cluster.nodes.map(() => PREVIOUS_PROTOCOL_VERSION))

  const previous = await release.load()
  await using first = await previous.open({ connect: cluster.addresses })
  await using second = await previous.open({ connect: cluster.addresses })
  const completed = new Set<string>()
  const work = (dure: Dure) => {
    const completions = dure.keyspace<number>('completions')
    return dure.queue<string>('jobs').work(
      async (job) => {
        await dure.transact(async (tx) => {
          tx.put(completions, job.data, ((await tx.get(completions, job.data)).value ?? 0) + 1)
          tx.confirm(job)
        })
        completed.add(job.data)
      },
      { concurrency: 8 },
    )
  }
  await work(first)
  await work(second)

  const jobs = first.queue<string>('jobs')
  const added: string[] = []
  const producer = new AbortController()
  const producing = (async () => {
    while (!producer.signal.aborted) {
      if (added.length - completed.size < BACKLOG_MAX) {
        const ids = Array.from({ length: 5 }, (_, i) => `job ${added.length + i}`)
        await Promise.all(ids.map((id) => jobs.add(id, { timeoutMs: 30_000 })))
        added.push(...ids)
      }
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
  })()
  const progress = () => {
    const before = completed.size
    return Promise.race([producing, eventually(() => completed.size - before >= JOBS_PER_STEP).toEqual(true)])
  }

  try {
    for (const node of cluster.nodes) {
      await progress()
      await cluster.stop(node)
      upgraded.add(node)
      await cluster.start(node)
    }
    await eventually(versionsInUse).toEqual(cluster.nodes.map(() => PROTOCOL_VERSION_MAX))
    await progress()
  } finally {
    producer.abort()
    await producing
  }

  // The new release completes the jobs that the stopped workers leave.
  await Promise.all([first.close(), second.close()])
  await migrateCluster(cluster.addresses)
  await using current = await open({ connect: cluster.addresses })
  await using _worker = await work(current)
  await eventually(() => current.queue('jobs').count()).toMatchObject({
    waiting: 0,
    delayed: 0,
    running: 0,
    failed: 0,
  })
  const counts: Record<string, number> = {}
  for await (const { key, value } of current.keyspace<number>('completions').list()) counts[key] = value
  expect(counts).toEqual(Object.fromEntries(added.map((id) => [id, 1])))
  await cluster.agreed()
})
