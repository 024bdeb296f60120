import type { Request } from '../wire/envelope/envelope.ts'

/** Whether a request may have changed something even if it got no response. */
export const isWriteRequest = (request: Request): boolean =>
  request.kind === 'command' ||
  request.kind === 'member' ||
  (request.kind === 'keyspace' && request.action === 'update')
