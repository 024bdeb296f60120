import { type Dure, type OpenOptions, open } from '../../src/entries/index.ts' // 'dure'
import { postgres } from '../../src/entries/postgres.ts' // 'dure/engines/postgres'

/** Where everything is kept: addresses of a cluster, or the URL of a PostgreSQL. */
export type StoreAddress = readonly string[]

const isPostgres = (address: StoreAddress): boolean => /^postgres(ql)?:/.test(address[0] ?? '')

/** One line for each entry, so that stack traces do not interrupt the story. An application would pass pino, or keep the default. */
const logLine = (_fields: unknown, message: string): void => console.error(`   log: ${message}`)
const logger = { warn: logLine, error: logLine }

export const openAt = (
  address: StoreAddress,
  options: Pick<OpenOptions, 'events' | 'tracing'> = {},
): Promise<Dure> =>
  open({
    ...(isPostgres(address) ? { engine: postgres({ url: address[0]! }) } : { connect: address }),
    logger,
    ...options,
  })

/** What a command needs in order to look there. */
export const flagsOf = (address: StoreAddress): readonly string[] => [
  isPostgres(address) ? '--postgres' : '--connect',
  address.join(','),
]
