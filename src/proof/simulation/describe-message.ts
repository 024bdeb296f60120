import type { Envelope } from '../../cluster/wire/envelope/envelope.ts'
import { readEnvelopes } from '../../cluster/wire/envelope/envelope-reader.ts'
import { unreachable } from '../../foundation/assert.ts'
import type { Message } from '../../protocols/raft/message.ts'

/** Describes a cluster message in a few words, for diagrams. */
export function describeMessage(message: Uint8Array): string {
  const parts: string[] = []
  readEnvelopes(message, (envelope) => parts.push(describeEnvelope(envelope)))
  return parts.length <= 3 ? parts.join(' + ') : `${parts.slice(0, 2).join(' + ')} + ${parts.length - 2} more`
}

function describeEnvelope(envelope: Envelope): string {
  switch (envelope.type) {
    case 'raft':
      return describeRaft(envelope.message)
    case 'request':
      return `${envelope.request.kind} #${envelope.id}${envelope.hops > 0 ? ' passed on' : ''}`
    case 'response': {
      const { response } = envelope
      return `${response.status === 'error' ? `error ${response.code}` : response.status} #${envelope.id}`
    }
    case 'changes': {
      const { watches, batch } = envelope
      const to = watches.map(({ id, sequence }) => `#${id}.${sequence}`).join(' ')
      return `${batch.changes.length} changes for ${to}`
    }
    case 'coalesced-heartbeat':
    case 'coalesced-heartbeat-response':
      return envelope.type
    case 'watch':
      return `watch #${envelope.id} ${envelope.allowedBytes === 0 ? 'ends' : `may have ${envelope.allowedBytes} bytes`}`
    default:
      return unreachable(envelope)
  }
}

function describeRaft(message: Message): string {
  const at = `t${message.term}`
  switch (message.type) {
    case 'vote-request':
      return `${message.preVote ? 'pre-vote?' : 'vote?'} ${at} last ${message.lastLogIndex}/t${message.lastLogTerm}`
    case 'vote-response':
      return `${message.preVote ? 'pre-vote' : 'vote'} ${message.granted ? 'yes' : 'no'} ${at}`
    case 'append-request':
      return `append ${at} ${message.previousLogIndex}/t${message.previousLogTerm} +${message.entries.length} commit ${message.commitIndex}`
    case 'append-response':
      return message.accepted
        ? `match ${message.matchIndex} ${at}`
        : `no match at ${message.matchIndex} ${at}`
    case 'heartbeat':
      return `heartbeat ${at} commit ${message.commitIndex}`
    case 'heartbeat-response':
      return `alive ${at}`
    case 'snapshot-chunk':
      return `snapshot ${message.meta.index} chunk ${message.chunk}${message.last ? ' (last)' : ''} ${at}`
    case 'snapshot-response':
      return message.installed
        ? `installed ${message.index} ${at}`
        : `snapshot ${message.index} next ${message.nextChunk} ${at}`
    case 'timeout-now':
      return `campaign now ${at}`
    default:
      return unreachable(message)
  }
}
