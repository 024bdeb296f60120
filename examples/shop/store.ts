import { type Dure, type OpenOptions, open } from '../../src/entries/index.ts' // 'dure'
import { postgres } from '../../src/entries/postgres.ts' // 'dure/engines/postgres'

/** Where everything is kept: addresses of a cluster, or the URL of a PostgreSQL. */
export type Place = readonly string[]

const isPostgres = (place: Place): boolean => /^postgres(ql)?:/.test(place[0] ?? '')

/** One line for each entry, so that stack traces do not interrupt the story. An application would pass pino, or keep the default. */
const logLine = (_fields: unknown, message: string): void => console.error(`   log: ${message}`)
const logger = { warn: logLine, error: logLine }

export const openAt = (place: Place, options: Pick<OpenOptions, 'events' | 'tracing'> = {}): Promise<Dure> =>
  open({
    ...(isPostgres(place) ? { engine: postgres({ url: place[0]! }) } : { connect: place }),
    logger,
    ...options,
  })

/** What a command needs in order to look there. */
export const flagsOf = (place: Place): readonly string[] => [
  isPostgres(place) ? '--postgres' : '--connect',
  place.join(','),
]
