/**
 * The value of `state.format` while `dure copy` or `dure restore` is filling a schema. No release of Dure opens a
 * schema with this format.
 */
export const UNFINISHED_FORMAT = 0

export const unfinishedCopy = (name: string): string =>
  `a copy or restore into ${name} has not finished: let it finish, run the same command again to resume it, or drop the schema`
