import { chownSync } from 'node:fs'

const NOBODY = 65_534
export const isRoot = process.getuid?.() === 0

/** A command for a database, which refuses to run as root or should not: as root it runs as nobody. */
export const asNobody = (program: string, args: readonly string[]): readonly [string, readonly string[]] =>
  isRoot
    ? // Whoever becomes somebody else would outlive its parent, so it says again that it does not.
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

/** Hands files over to whoever the programs run as. */
export function chownToNobody(...paths: readonly string[]): void {
  if (isRoot) for (const path of paths) chownSync(path, NOBODY, NOBODY)
}
