import type { ErrorCode } from '../../../src/foundation/errors.ts'

/**
 * Lists the exit codes of the CLI, by name and for each error code: `fine 0`, `error invalid 64`.
 *
 * The error codes are taken from the package's exported names.
 */
export function readExitCodes(
  exitCodes: Readonly<Record<string, number>>,
  names: readonly string[],
  exitCodeOf: (code: ErrorCode) => number,
): string[] {
  const errorCodes = names.flatMap((name) => /^ErrorCode '(.+)'$/.exec(name)?.[1] ?? [])
  return [
    ...Object.entries(exitCodes).map(([name, code]) => `${name} ${code}`),
    ...errorCodes.map((code) => `error ${code} ${exitCodeOf(code as ErrorCode)}`),
  ]
}
