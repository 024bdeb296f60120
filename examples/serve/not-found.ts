/** The caller named something that does not exist. A service answers it with 404. */
export class NotFound extends Error {}
