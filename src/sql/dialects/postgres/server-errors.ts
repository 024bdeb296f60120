/** Of Node and of the server: it is away, starts, ends, or has become a replica. */
const PASSING =
  /^(ECONN|EPIPE|ETIMEDOUT|EHOSTUNREACH|ENETUNREACH|EAI_AGAIN|ENOENT|08|53300|57P0|25006|40001|40P01|55P03)/
const PASSING_TEXT = /Connection terminated|timeout|Client has encountered a connection error|not queryable/i
/** Passwords, rights, names of databases, and texts that the server does not take. */
const WRONG = /^(28|3D|42|22|0A)/
/** A name that is gone, a certificate, a user or a database: another server may still take the connection. */
const SHUT_OUT = /^(ENOTFOUND|28|3D)|CERT|UNABLE_TO_VERIFY/

const codeOf = (error: unknown): string =>
  String((error as { readonly code?: unknown } | undefined)?.code ?? '')

/** Whether the same query may succeed a little later. */
export const isPassing = (error: unknown): boolean =>
  PASSING.test(codeOf(error)) ||
  (codeOf(error) === '' && PASSING_TEXT.test(String((error as Error | undefined)?.message)))

export const isWrongByUser = (error: unknown): boolean => WRONG.test(codeOf(error))

export const isShutOut = (error: unknown): boolean => SHUT_OUT.test(codeOf(error))
