/** Node's exit code for a top-level `await` that never settles. */
const UNSETTLED = 13

/**
 * Runs the main function of a program. It replaces top-level `await`, which the package cannot use because it is built
 * as CommonJS. As with `await`, a rejection crashes the program, and the exit code is 13 if the event loop empties
 * before `main` has finished.
 */
export function runMain(main: () => Promise<void>): void {
  const reportUnsettled = (): void => {
    process.stderr.write(
      'dure: the program is waiting for something that can no longer happen; this is a bug\n',
    )
    process.exitCode = UNSETTLED
  }
  process.once('beforeExit', reportUnsettled)
  void main().finally(() => process.off('beforeExit', reportUnsettled))
}
