// Advice for a command that has found no store. It names the stores that are visible from the working directory, and
// opens none of them, because DATABASE_URL may name a production database.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { IDENTITY_NAME } from '../cluster/storage/identity/identity-file.ts'
import { DureError, type ErrorCode } from '../foundation/errors.ts'

/** Where the starter and the documentation keep an embedded store. */
const DIRECTORY = './data'
/** Where `dure postgres` saves its URL by default. */
const URL_FILE = 'data/postgres/url'

export const CONSOLE_ADVICE =
  'While an application has its directory open, use its console (adminApp); the starter prints the address.'

/** The options select no store, or a local cluster that is not running. */
export class NoStoreError extends DureError {
  readonly problem: string
  readonly advice: string

  constructor(code: ErrorCode, problem: string, advice: string) {
    super(code, `${problem}: ${advice}`)
    this.problem = problem
    this.advice = advice
  }
}

/** The kinds of store that a command accepts, apart from clusters. */
export interface AcceptedStores {
  readonly postgres: boolean
  readonly directory: boolean
}

/** Returns the error with a line for each visible store. Its code stays the same. */
export function withVisibleStores(
  error: NoStoreError,
  accepted: AcceptedStores,
  env: NodeJS.ProcessEnv,
): DureError {
  const use = (kind: keyof AcceptedStores, value: string): string =>
    accepted[kind] ? `: add --${kind} ${value}` : ', but this command does not work on that kind of store.'
  const lines: string[] = []
  if (/^postgres(ql)?:/.test(env.DATABASE_URL ?? ''))
    lines.push(`DATABASE_URL names a PostgreSQL database${use('postgres', 'env:DATABASE_URL')}`)
  if (existsSync(URL_FILE))
    lines.push(
      `./data/postgres holds a development server${use('postgres', `env:DATABASE_URL, after export DATABASE_URL=$(cat ${URL_FILE})`)}`,
    )
  if (existsSync(join(DIRECTORY, IDENTITY_NAME)))
    lines.push(`${DIRECTORY} holds the store of an application${use('directory', DIRECTORY)}`, CONSOLE_ADVICE)
  else if (lines.length > 0) lines.push('The console of your application (adminApp) also shows its store.')
  if (lines.length === 0) return error
  return new DureError(error.code, asLines([error.problem, ...lines, `Otherwise: ${error.advice}`]))
}

/** Aligns the later lines of a message with the first, which follows the label `error`. */
export const asLines = (lines: readonly string[]): string => lines.join('\n       ')
