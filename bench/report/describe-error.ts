/** The stack of an error, followed by those of its causes. */
export function describeError(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  // An `await using` whose clean-up fails wraps both errors in a SuppressedError.
  if ('suppressed' in error && 'error' in error)
    return `${describeError(error.suppressed)}\nand then, during the clean-up: ${describeError(error.error)}`
  const cause = error.cause === undefined ? '' : `\ncaused by: ${describeError(error.cause)}`
  return `${error.stack ?? error.message}${cause}`
}
