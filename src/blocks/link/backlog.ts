import type { Backlog } from './link-progress.ts'

export const NO_BACKLOG: Backlog = { waitingSinceMs: undefined, problem: undefined }

/** Returns the earliest time of several backlogs, and the problem of the oldest one that has a problem. */
export function combineBacklogs(backlogs: Iterable<Backlog>): Backlog {
  let oldest: Backlog | undefined
  let oldestFailed: Backlog | undefined
  for (const backlog of backlogs) {
    if (isOlder(backlog, oldest)) oldest = backlog
    if (backlog.problem !== undefined && isOlder(backlog, oldestFailed)) oldestFailed = backlog
  }
  return { waitingSinceMs: oldest?.waitingSinceMs, problem: oldestFailed?.problem }
}

const isOlder = ({ waitingSinceMs }: Backlog, other: Backlog | undefined): boolean =>
  waitingSinceMs !== undefined && waitingSinceMs < (other?.waitingSinceMs ?? Number.POSITIVE_INFINITY)
