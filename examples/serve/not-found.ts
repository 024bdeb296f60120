/** The requested resource does not exist. Services respond with 404. */
export class NotFound extends Error {}
