/**
 * Coverage marks. Each rare but important code path has one. The simulator counts them, and `standing-check.slow.system.test.ts`
 * fails if no seed reaches one, which reveals a path that is no longer exercised. The idea comes from FoundationDB's
 * coverage probes and TigerBeetle's marks.
 *
 * The counters are process-wide on purpose: they only observe, and never change what the code does.
 */
export const markNames = [
  'client/grant-kept-before-use',
  'client/lease-lost-in-doubt',
  'client/session-reopened',
  'client/unknown-settled-by-retry',
  'client/watch-batch-overtaken',
  'client/watch-resumed',
  'node/commands-lingered',
  'node/forwarded',
  'node/log-time-proposed',
  'node/proposals-left-open',
  'node/protocol-raise-held-back',
  'node/read-waited-for-apply',
  'node/restored-with-log-tail',
  'node/restored-with-reset-log',
  'node/snapshot-installed',
  'node/snapshot-sent',
  'node/watch-ahead',
  'node/watch-compacted',
  'node/watch-leaderless',
  'node/watch-window-closed',
  'node/write-outcome-unknown',
  'raft/append-conflict-truncated',
  'raft/check-quorum-step-down',
  'raft/elected-in-joint-membership',
  'raft/fast-quorum-changed',
  'raft/followers-deferred',
  'raft/hung-disk-step-down',
  'raft/joint-left-automatically',
  'raft/leader-disconnected',
  'raft/leader-timed-out',
  'raft/membership-change-held-back',
  'raft/overwritten-persist-not-acknowledged',
  'raft/pre-vote-rejected-higher-term',
  'raft/read-round-shared',
  'raft/read-waited-for-own-term',
  'raft/snapshot-overtaken',
  'raft/snapshot-resumed',
  'raft/stale-append-ignored',
  'raft/suspicion-cancelled-by-reconnect',
  'raft/transfer-aborted',
  'raft/vote-of-old-term-ignored',
  'runtime/direct-write',
  'runtime/direct-write-fallback',
  'runtime/direct-write-interrupted',
  'runtime/direct-write-refused',
  'runtime/direct-write-short',
  'runtime/quiet-tick',
  'state-machine/comparison-failed',
  'state-machine/expiry-left-over',
  'state-machine/feed-compacted',
  'state-machine/feed-read-from-the-log',
  'state-machine/feed-restored',
  'state-machine/feed-spilled',
  'state-machine/key-expired',
  'state-machine/lease-expired',
  'state-machine/lease-gone',
  'state-machine/retry-answered',
  'storage/damage-refused',
  'storage/segment-rewritten',
  'storage/torn-tail-cut',
] as const

/**
 * The coverage marks of rare code paths, which are reached by fewer than 20% of simulation seeds. A test run has to
 * reach these marks only if it uses many seeds.
 */
export const rareMarks: ReadonlySet<string> = new Set([
  'node/restored-with-reset-log',
  'raft/hung-disk-step-down',
  'raft/snapshot-overtaken',
  'raft/vote-of-old-term-ignored',
  'storage/damage-refused',
  'storage/torn-tail-cut',
] satisfies (typeof markNames)[number][])

export type MarkName = (typeof markNames)[number]

const counts = new Map<MarkName, number>()

/** Counts one execution of a marked path. */
export function mark(name: MarkName): void {
  counts.set(name, (counts.get(name) ?? 0) + 1)
}

/** How often each marked path has run in this process, sorted by name. */
export function markCounts(): ReadonlyMap<MarkName, number> {
  return new Map(markNames.map((name) => [name, counts.get(name) ?? 0]))
}
