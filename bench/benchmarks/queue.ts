import { join } from 'node:path'
import type { CoordinatorTarget } from '../contenders/coordinator.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { findRedis, RedisServer } from '../contenders/redis/redis-server.ts'
import { LoadGenerator } from '../load/load-generator.ts'
import type { Report, Settings } from './benchmark.ts'
import { formatCalls } from './calls-table.ts'
import { type Case, measureSubjects, type Subject } from './measure-subjects.ts'

const NO_REDIS =
  'redis-server was not found: install it with `apt-get update && apt-get install -y redis-server`. BullMQ is left out.'

const JOB_CASES: readonly Case[] = [
  { name: 'add a job', work: 'add', inFlight: 1, isContended: false },
  { name: 'add a job', work: 'add', inFlight: 50, isContended: false },
  { name: 'add a job and wait for its start', work: 'job', inFlight: 1, isContended: false },
  { name: 'add a job and wait for its start', work: 'job', inFlight: 50, isContended: false },
]

/** Compares Dure's jobs, embedded and on three nodes, with BullMQ. Only one is under load at a time. */
export async function queue(settings: Settings): Promise<Report> {
  await using cleanup = new AsyncDisposableStack()
  const subjects = await startQueues(settings, cleanup, { hasCluster: true })
  const found = await measureSubjects(subjects, JOB_CASES, settings)
  return { benchmark: 'queue', data: found, text: formatCalls(found) }
}

/** Starts Dure embedded, optionally Dure on three nodes, and BullMQ if Redis is installed. */
export async function startQueues(
  settings: Settings,
  cleanup: AsyncDisposableStack,
  { hasCluster }: { readonly hasCluster: boolean },
): Promise<readonly Subject[]> {
  const subjects: Subject[] = []
  const add = async (name: string, pids: readonly number[], target: CoordinatorTarget): Promise<void> => {
    const generator = cleanup.use(await LoadGenerator.startCoordinating({ name, pids }, target, 1))
    subjects.push({ name, does: ['add', 'job'], generator })
  }
  const directory = join(settings.directory, 'one-directory')
  await add('dure, embedded', [], { store: 'dure-jobs', options: { directory } })
  if (hasCluster) {
    const cluster = new DureContender({ directory: join(settings.directory, 'dure') })
    cleanup.defer(() => cluster.stop())
    await cluster.start()
    const options = { connect: cluster.target.addresses }
    await add('dure, three nodes', cluster.pids, { store: 'dure-jobs', options })
  }
  // With `--only`, BullMQ is left out.
  const program = settings.contenders.length > 1 ? findRedis() : undefined
  if (program !== undefined) {
    const server = await RedisServer.start(program, join(settings.directory, 'redis'), 'everysec')
    cleanup.defer(() => server.stop())
    await add('bullmq', server.pids, { store: 'bullmq', port: server.port })
  } else if (settings.contenders.length > 1) settings.progress(NO_REDIS)
  return subjects
}
