import type { Request } from '../wire/envelope/envelope.ts'

/** Whether a request without an answer may have changed something. */
export const isWriteRequest = (request: Request): boolean =>
  request.kind === 'command' ||
  request.kind === 'member' ||
  (request.kind === 'keyspace' && request.action === 'update')
