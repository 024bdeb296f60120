/** The requested resource does not exist. The service responds with 404. */
export class NotFound extends Error {}

/** The request contradicts an earlier one. The service responds with 409. */
export class Conflict extends Error {}
