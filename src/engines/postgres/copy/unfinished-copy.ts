export const unfinishedCopy = (name: string): string =>
  `a copy or restore into ${name} has not finished: let it finish, run the same command again to resume it, or drop the schema`
