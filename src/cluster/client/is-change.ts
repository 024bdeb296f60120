import type { Request } from '../wire/parcel/parcel.ts'

/** Whether a request without an answer may have changed something. */
export const isChange = (request: Request): boolean =>
  request.kind === 'command' ||
  request.kind === 'member' ||
  (request.kind === 'keyspace' && request.ask === 'update')
