import { join } from 'node:path'
import { testPostgres } from '../../src/proof/clusters/postgres/test-postgres.ts'
import type { CoordinatorTarget } from '../contenders/coordinator.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { LoadGenerator } from '../load/load-generator.ts'
import type { Report, Settings } from './benchmark.ts'
import { formatCalls } from './calls-table.ts'
import { type Case, measureSubjects, type Subject } from './measure-subjects.ts'

export const SAGA_CASES: readonly Case[] = [
  { name: 'a saga of three steps', work: 'saga', inFlight: 1, isContended: false },
  { name: 'a saga of three steps', work: 'saga', inFlight: 64, isContended: false },
]

/** Compares sagas on three Dure nodes with DBOS workflows on one PostgreSQL server. Both sync every write. */
export async function sagas(settings: Settings): Promise<Report> {
  await using cleanup = new AsyncDisposableStack()
  const subject = async (name: string, pids: readonly number[], to: CoordinatorTarget): Promise<Subject> => {
    const generator = cleanup.use(await LoadGenerator.startCoordinating({ name, pids }, to, 1))
    return { name, does: ['saga'], generator }
  }
  const cluster = new DureContender({ directory: join(settings.directory, 'dure') })
  cleanup.defer(() => cluster.stop())
  await cluster.start()
  const options = { connect: cluster.target.addresses }
  const subjects = [await subject('dure, three nodes', cluster.pids, { store: 'dure-sagas', options })]
  // `--only dure` leaves DBOS out.
  if (settings.contenders.length > 1) {
    const { urls } = cleanup.use(await testPostgres())
    subjects.push(await subject('dbos', [], { store: 'dbos', url: urls[0]! }))
  }
  const found = await measureSubjects(subjects, SAGA_CASES, settings)
  return { benchmark: 'sagas', data: found, text: formatCalls(found) }
}
