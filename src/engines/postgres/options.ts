import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { checkPasswordIsEscaped } from '../../sql/check-url.ts'

export interface PostgresOptions {
  /** As `psql` takes it: `postgres://user:password@host:5432/database`. */
  readonly url: string
  /** Its replicas. They answer nothing, but after a failover the promoted one is found among them. */
  readonly replicas?: readonly string[]
  /** Where the tables of Dure stand; `dure` by default. It is made when it is not there. */
  readonly schema?: string
}

const names: Names<PostgresOptions> = {
  url: 'give the address, for example "postgres://app@127.0.0.1/shop"',
  replicas: true,
  schema: true,
}

export function checkOptions(options: PostgresOptions): void {
  checkNames('the options of postgres', options, names, { connectionString: { meant: 'url' } })
  const { url, replicas = [], schema } = options
  // Without its value: there may be a password in it.
  if (!isAddress(url)) {
    refuseArgument(
      `url is ${typeof url === 'string' ? 'no address of PostgreSQL' : described(url)}`,
      names.url as string,
    )
  }
  if (!Array.isArray(replicas) || !replicas.every(isAddress)) {
    refuseArgument(
      'replicas is no list of addresses of PostgreSQL',
      'give one for each replica, in the form of url',
    )
  }
  checkPasswordIsEscaped('url', url)
  for (const [i, replica] of replicas.entries()) checkPasswordIsEscaped(`replicas[${i}]`, replica)
  if (schema !== undefined && !/^[a-z_][a-z0-9_]{0,50}$/.test(schema)) {
    refuseArgument(`schema is ${described(schema)}`, 'use up to 51 of a-z, 0-9 and "_", a letter first')
  }
}

const isAddress = (url: unknown): boolean => typeof url === 'string' && /^postgres(ql)?:\/\//.test(url)
