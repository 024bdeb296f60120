import { DureError } from './errors.ts'

/** How the error of one request says that the request had no effect, and the advice that follows from that. */
const NO_EFFECT = /[:.,] (?:so )?nothing was changed.*$/is

/**
 * Converts the error of a later step of a call that has already changed something, such as a poll for the end of a
 * split. That step's "nothing was changed" and its outcome `failed` would be wrong for the call as a whole.
 *
 * `describe` receives the step's reason, and says what has changed and what remains. Other errors are bugs, and pass
 * unchanged.
 */
export function afterChange(cause: unknown, describe: (reason: string) => string): unknown {
  if (!(cause instanceof DureError)) return cause
  const { code, retryable, retryAfterMs } = cause
  return new DureError(code, describe(reasonOf(cause)), {
    outcome: 'unknown',
    retryable,
    cause,
    ...(retryAfterMs !== undefined && { retryAfterMs }),
  })
}

/** `afterChange` as a handler for `Promise.catch`. */
export const throwAfterChange =
  (describe: (reason: string) => string) =>
  (cause: unknown): never => {
    throw afterChange(cause, describe)
  }

/** An error's message without its claim that nothing was changed. */
export const reasonOf = ({ message }: Error): string => message.replace(NO_EFFECT, '')
