import { Call } from '../../engines/core/call.ts'
import { catalogNameOf } from '../../engines/postgres/schema/store-schemas.ts'
import { layoutsIn, StoreDirectory } from '../../engines/postgres/stores/store-directory.ts'
import type { Survey } from '../../engines/postgres/stores/survey.ts'
import { DureError } from '../../foundation/errors.ts'
import { namedList } from '../../foundation/text/counted.ts'
import type { StoreServers } from './servers.ts'

const POOL_SIZE = 10
/** A connection that hangs must not hold up the command's result. */
const CLOSE_MS = 1_000

export interface FoundStores extends StoreServers, AsyncDisposable {
  readonly directory: StoreDirectory
  readonly survey: Survey
  readonly count: number
}

/**
 * Asks the servers which stores they have. It never creates any. Once `isEnough`, it does not wait long for other servers.
 *
 * Errors: `invalid` if the servers have no stores, or contradict each other; `unavailable` if none that responds has any.
 */
export async function findStores(
  named: StoreServers,
  isEnough?: (partial: Survey) => boolean,
): Promise<FoundStores> {
  const { servers, schema: prefix } = named
  const directory = await StoreDirectory.open({ servers, prefix, poolSize: POOL_SIZE })
  const close = async (): Promise<void> => void (await new Call(CLOSE_MS).waitForShared(directory.close()))
  try {
    const survey = await directory.survey(isEnough)
    return { ...named, directory, survey, count: countIn(survey, prefix), [Symbol.asyncDispose]: close }
  } catch (error) {
    await close()
    throw error
  }
}

function countIn(survey: Survey, prefix: string): number {
  const [layout] = layoutsIn(survey)
  if (layout !== undefined) return layout.count
  const problems = survey.silentServers.map((server) => survey.problemOf(server))
  if (problems.length > 0)
    throw new DureError('unavailable', `no stores were found: ${problems.join('; ')}`, { retryable: true })
  const found = `there are no stores on ${namedList('server', survey.servers)} (no schema ${catalogNameOf(prefix)})`
  const advice =
    'check the databases and DURE_POSTGRES_SCHEMA. The first call of openStores creates the stores'
  throw new DureError('invalid', `${found}: ${advice}`)
}

export function requireStore({ count }: Pick<FoundStores, 'count'>, store: number): void {
  if (store >= count)
    throw new DureError('invalid', `there is no store ${store}: use a number from 0 to ${count - 1}`)
}
