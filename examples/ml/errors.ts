/** The requested resource does not exist. The service responds with 404. */
export class NotFound extends Error {}
