import { chownSync } from 'node:fs'

export const NOBODY = 65_534
export const isRoot = process.getuid?.() === 0

/** The variables that a database needs. The others may hold root's secrets, which any process of `nobody` could read. */
const KEPT_VARIABLE = /^(PATH|LD_LIBRARY_PATH|TMPDIR|TZ|LANG|LC_\w+)$/

/** Wraps a command to run as the user `nobody` if this process is root, because databases must not run as root. */
export function asNobody(program: string, args: readonly string[]): readonly [string, readonly string[]] {
  if (!isRoot) return [program, args]
  const unset = Object.keys(process.env).flatMap((name) => (KEPT_VARIABLE.test(name) ? [] : ['-u', name]))
  // A change of user clears the parent-death signal, so it is set again.
  const user = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', '--pdeathsig=KILL']
  return ['env', [...unset, 'setpriv', ...user, '--', program, ...args]]
}

/**
 * If this process is root, makes the user `nobody` the owner of the files, because the database will run as that user.
 */
export function chownToNobody(...paths: readonly string[]): void {
  if (isRoot) for (const path of paths) chownSync(path, NOBODY, NOBODY)
}
