/**
 * A marker that a restore creates first and removes last. While it exists, the directory is incomplete and no node may
 * start on it.
 */
export const UNFINISHED_RESTORE = 'unfinished-restore'

export const unfinishedRestore = (directory: string): string =>
  `a copy or restore into ${directory} did not finish. If it was dure copy, run that command again to resume it. If it was dure restore, remove that directory and restore again`
