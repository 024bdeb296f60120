import { assert } from '../../foundation/assert.ts'
import { logIndex } from '../../foundation/ids.ts'
import { mark } from '../../foundation/marks.ts'
import type { Core } from './core.ts'
import type { AppendRequest } from './message.ts'

/**
 * The follower's side of log replication (paper, 5.3). Appends the entries if the logs match, and otherwise rejects
 * them with a hint.
 */
export function acceptAppend(core: Core, request: AppendRequest): void {
  if (core.isEmptied) return rejectAppend(core, request)
  const { log } = core
  const { entries } = request
  const previous = request.previousLogIndex
  const last = previous + entries.length
  // Entries before the start of our compacted log (`baseIndex`) are committed and therefore match the leader's, so only
  // later ones need checking.
  if (previous >= log.baseIndex && log.termAt(previous) !== request.previousLogTerm) {
    rejectAppend(core, request)
    return
  }

  let from = Math.max(previous, log.baseIndex) + 1
  // Entries that are present with the same term are kept. Only the first conflict truncates the log, so a delayed
  // request cannot remove newer entries.
  while (from <= last && log.termAt(from) === entries[from - previous - 1]!.term) from++
  if (from <= last) {
    assert(from > core.commitIndex, 'a committed entry is never replaced')
    if (from <= log.lastIndex) {
      mark('raft/append-conflict-truncated')
      log.truncateFrom(from)
    }
    log.append(from === previous + 1 ? entries : entries.slice(from - previous - 1))
    core.persistence.appended(from)
  } else if (entries.length > 0 && last < log.lastIndex) mark('raft/stale-append-ignored')
  core.commitTo(Math.min(request.commitIndex, last))
  core.persistence.holdAcknowledgement({
    type: 'append-response',
    from: core.id,
    to: request.from,
    term: core.term,
    accepted: true,
    // If the request starts below our commit index, report a match at least up to the commit index, so that the leader
    // can skip ahead. That is safe, because the leader's log has every committed entry.
    matchIndex: logIndex(previous < core.commitIndex ? Math.max(last, core.commitIndex) : last),
    hintIndex: logIndex(0),
    hintTerm: core.term,
  })
}

function rejectAppend(core: Core, request: AppendRequest): void {
  const { log } = core
  // Find the index at which the leader should retry. Skip our entries with a term above `previousLogTerm`: none of the
  // leader's earlier entries has such a term, so they cannot match.
  const hintIndex = log.lastIndexWithTermAtMost(
    Math.min(request.previousLogIndex, log.lastIndex),
    request.previousLogTerm,
  )
  core.send({
    type: 'append-response',
    from: core.id,
    to: request.from,
    term: core.term,
    accepted: false,
    matchIndex: request.previousLogIndex,
    // If this node discarded its data after being removed from the group, send 0 as the hint. The leader then sends a
    // snapshot.
    hintIndex: logIndex(core.isEmptied ? 0 : hintIndex),
    hintTerm: log.termAt(hintIndex) ?? log.baseTerm,
  })
}
