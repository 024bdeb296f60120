import { chownSync } from 'node:fs'

export const NOBODY = 65_534
export const isRoot = process.getuid?.() === 0

/** Wraps a command to run as the user `nobody` if this process is root, because databases must not run as root. */
export const asNobody = (program: string, args: readonly string[]): readonly [string, readonly string[]] =>
  isRoot
    ? // A change of user clears the parent-death signal, so it is set again.
      [
        'setpriv',
        [
          `--reuid=${NOBODY}`,
          `--regid=${NOBODY}`,
          '--clear-groups',
          '--pdeathsig=KILL',
          '--',
          program,
          ...args,
        ],
      ]
    : [program, args]

/**
 * If this process is root, makes the user `nobody` the owner of the files, because the database will run as that user.
 */
export function chownToNobody(...paths: readonly string[]): void {
  if (isRoot) for (const path of paths) chownSync(path, NOBODY, NOBODY)
}
