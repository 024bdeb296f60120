/** The `format` of a schema that `dure copy` or `dure restore` is filling. Every release refuses to open it. */
export const UNFINISHED_FORMAT = 0

export const unfinishedCopy = (name: string): string =>
  `a copy or restore into ${name} has not finished: let it finish, run the same command again to resume it, or drop the schema`
