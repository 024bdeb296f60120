import { DureError } from '../../foundation/errors.ts'

/** Thrown by an event log that rejects the client's credentials, as opposed to its access to one topic. */
export class CredentialsError extends DureError {}

export const isCausedByCredentials = (error: unknown): boolean =>
  error instanceof CredentialsError || (error instanceof DureError && isCausedByCredentials(error.cause))
