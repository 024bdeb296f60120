import { text } from '../../../../../foundation/bytes.ts'
import type { Entry } from '../../../../../protocols/raft/entry.ts'
import type { AppendResponse, VoteResponse } from '../../../../../protocols/raft/message.ts'
import type { Words } from '../../../../../protocols/story/story.ts'
import type { RaftSaved, RaftStanding, SentByRaft } from '../../raft-nodes.ts'
import type { Narration, Peer, Sentence } from './narration.ts'
import { takeover, valueAt, words } from './words.ts'

export const narrateRaft: Narration<SentByRaft, RaftSaved> = {
  introduction: [
    words(
      'Every node starts as a follower, with a random election timer.',
      '모든 노드는 팔로워로 시작하고, 선거 타이머를 무작위로 맞춥니다.',
    ),
    words(
      'A node that times out first asks for pre-votes: a trial election, which fails while a majority follows a leader.',
      '타임아웃된 노드는 먼저 사전 투표를 요청합니다. 과반수가 리더를 따르는 동안에는 통과하지 못하는 예비 선거입니다.',
    ),
  ],
  say(message) {
    switch (message.type) {
      case 'vote-request':
        return message.preVote
          ? words(
              'WHO timed out, and requested pre-votes from WHOM.',
              'WHO가 타임아웃되어 WHOM에게 사전 투표를 요청했습니다.',
            )
          : words(
              `WHO requested votes for term ${message.term} from WHOM.`,
              `WHO가 WHOM에게 임기 ${message.term}의 투표를 요청했습니다.`,
            )
      case 'vote-response':
        return sayVote(message)
      case 'append-request': {
        const entries = message.entries.map(({ data, index }) => entryAt(data, index))
        if (entries.length === 0) return undefined
        return {
          ...words('WHO sent WHAT to WHOM.', 'WHO가 WHOM에게 엔트리를 보냈습니다: WHAT.'),
          what: list(entries),
        }
      }
      case 'append-response':
        return sayAppended(message)
      case 'heartbeat':
        return words('WHO sent a heartbeat to WHOM.', 'WHO가 WHOM에게 하트비트를 보냈습니다.')
      default:
        return undefined
    }
  },
  name(message) {
    if (!('preVote' in message && message.preVote)) return names[message.type]
    return message.type === 'vote-request'
      ? words('pre-vote request', '사전 투표 요청')
      : words('pre-vote response', '사전 투표 응답')
  },
  takeover,
  leads: ({ type, term }) => (type === 'append-request' || type === 'heartbeat' ? term : undefined),
  sayRole(before: RaftStanding, { role, term }: RaftStanding, event) {
    if (role === before.role) return undefined
    if (role === 'leader') {
      return words(
        `WHO became the leader of term ${term}, because a majority voted for it.`,
        `WHO가 과반수의 표를 얻어 임기 ${term}의 리더가 되었습니다.`,
      )
    }
    if (role === 'candidate') {
      return {
        ...words(
          `WHO won a majority of pre-votes, became a candidate in term ${term}, and voted for itself.`,
          `WHO가 사전 투표에서 과반수를 얻어 임기 ${term}의 후보가 되고, 자신에게 투표했습니다.`,
        ),
        explanation: words(
          'The winner will first append a no-op: an empty entry whose commit also commits all earlier entries.',
          '당선된 노드는 먼저 빈 엔트리를 추가합니다. 이 엔트리가 커밋되면 그 앞의 엔트리도 모두 커밋됩니다.',
        ),
      }
    }
    // The pre-vote request says that its sender has timed out.
    if (role === 'pre-candidate') return undefined
    if (before.isLeader) {
      return term > before.term
        ? words(
            `WHO stepped down as leader, because it saw the higher term ${term}.`,
            `WHO가 더 높은 임기(${term})를 확인하고 리더에서 물러났습니다.`,
          )
        : words(
            'WHO stepped down as leader, because it has not heard from a majority for an election timeout.',
            'WHO가 선거 타임아웃 동안 과반수의 응답을 받지 못해 리더에서 물러났습니다.',
          )
    }
    const reason = whyFollower(term > before.term, event.type === 'received' ? event.message : undefined)
    return words(
      `WHO returned to the follower role, ${reason.en}.`,
      `WHO가 ${reason.ko} 팔로워로 돌아갔습니다.`,
    )
  },
  saySaved: (before, after, peers) => [
    ...sayOverwritten(before, after),
    ...saySplitVote(before, after, peers),
  ],
  sayDecided: (isLeader) =>
    isLeader
      ? words(
          'WHO committed WHAT, which a majority has stored.',
          'WHO가 과반수에 저장된 WHAT 값을 커밋했습니다.',
        )
      : words('WHO marked WHAT as committed.', 'WHO가 WHAT 값이 커밋된 것을 확인했습니다.'),
}

const names: Readonly<Record<SentByRaft['type'], Words>> = {
  'vote-request': words('vote request', '투표 요청'),
  'vote-response': words('vote response', '투표 응답'),
  'append-request': words('append request', '엔트리 추가 요청'),
  'append-response': words('append response', '엔트리 추가 응답'),
  heartbeat: words('heartbeat', '하트비트'),
  'heartbeat-response': words('heartbeat response', '하트비트 응답'),
  'snapshot-chunk': words('snapshot chunk', '스냅샷 청크'),
  'snapshot-response': words('snapshot response', '스냅샷 응답'),
  'timeout-now': words('leadership transfer', '리더 이전'),
}

function entryAt(value: string, index: number): Words {
  const { en, ko } = valueAt(value)
  return words(`${en} (index ${index})`, `${ko}(인덱스 ${index})`)
}

const list = (all: readonly Words[]): Words => ({
  en: all.map(({ en }) => en).join(', '),
  ko: all.map(({ ko }) => ko).join(', '),
})

function sayVote({ preVote, granted, term }: VoteResponse): Sentence {
  if (preVote) {
    return granted
      ? words(
          'WHO granted a pre-vote to WHOM, following no leader at present.',
          'WHO도 지금 따르는 리더가 없어 WHOM의 사전 투표에 찬성했습니다.',
        )
      : words(
          'WHO refused a pre-vote to WHOM, knowing of a live leader, a newer log or a higher term.',
          'WHO가 WHOM의 사전 투표를 거부했습니다. 리더가 살아 있거나, 로그나 임기가 더 앞서 있기 때문입니다.',
        )
  }
  return granted
    ? words(`WHO voted for WHOM in term ${term}.`, `WHO가 임기 ${term}에서 WHOM에게 투표했습니다.`)
    : words(
        `WHO refused to vote for WHOM in term ${term}: a node votes once per term, and never for an older log.`,
        `WHO가 임기 ${term}에서 WHOM의 투표 요청을 거부했습니다. 투표는 임기마다 한 번, 로그가 뒤처지지 않은 후보에게만 합니다.`,
      )
}

function sayAppended({ accepted, matchIndex, term }: AppendResponse): Sentence {
  if (accepted) {
    return words(
      `WHO acknowledged the entries up to index ${matchIndex} to WHOM.`,
      `WHO가 인덱스 ${matchIndex}까지 저장했다고 WHOM에게 응답했습니다.`,
    )
  }
  // Every log matches at index 0, so only a leader of an earlier term is rejected there.
  return matchIndex === 0
    ? words(
        `WHO rejected a message of WHOM, because term ${term} has begun.`,
        `WHO가 이미 임기 ${term}에 있어 WHOM의 메시지를 거부했습니다.`,
      )
    : words(
        `WHO rejected an append request of WHOM, because their logs do not match at index ${matchIndex}.`,
        `WHO가 인덱스 ${matchIndex}에서 로그가 일치하지 않아 WHOM의 엔트리 추가 요청을 거부했습니다.`,
      )
}

function whyFollower(hasHigherTerm: boolean, message: SentByRaft | undefined): Words {
  if (message?.type === 'heartbeat' || message?.type === 'append-request')
    return words('having heard from a leader', '리더의 메시지를 받고')
  return hasHigherTerm
    ? words('having seen a higher term', '더 높은 임기를 확인하고')
    : words('having been refused by a majority', '과반수에게 거부당해')
}

function sayOverwritten(before: RaftSaved | undefined, after: RaftSaved): Sentence[] {
  const isGone = ({ index, term }: Entry): boolean => after.entries[index - 1]?.term !== term
  return (before?.entries ?? []).filter(isGone).map(({ data, index }) => ({
    ...words(
      'WHO overwrote WHAT, an uncommitted entry that conflicts with the leader’s log.',
      'WHO가 리더의 로그와 어긋나는, 커밋되지 않은 엔트리를 덮어썼습니다: WHAT.',
    ),
    what: entryAt(text(data), index),
  }))
}

/** Narrates the vote with which all running nodes have voted in a term, if no candidate has a majority. */
function saySplitVote(
  before: RaftSaved | undefined,
  after: RaftSaved,
  peers: readonly Peer<RaftSaved>[],
): Sentence[] {
  const { term } = after.hardState
  const voteOf = (saved: RaftSaved | undefined) =>
    saved?.hardState.term === term ? saved.hardState.vote : undefined
  if (voteOf(before) !== undefined) return []
  if (peers.some(({ isRunning, saved }) => isRunning && voteOf(saved) === undefined)) return []
  // A node that has moved on to a later term no longer shows how it voted in this one.
  if (peers.some(({ saved }) => saved !== undefined && saved.hardState.term > term)) return []
  const votes = peers.flatMap(({ saved }) => voteOf(saved) ?? [])
  const counts = [...new Set(votes)].map((candidate) => votes.filter((vote) => vote === candidate).length)
  if (counts.length < 2 || Math.max(...counts) > peers.length / 2) return []
  const sentence = words(
    `The votes of term ${term} are split ${counts.join(':')}, so no candidate has a majority. Random timers make a second tie unlikely.`,
    `임기 ${term}의 표가 ${counts.join(':')} 비율로 갈려 과반수를 얻은 후보가 없습니다. 타이머가 무작위여서 다시 갈릴 가능성은 낮습니다.`,
  )
  return [{ ...sentence, isConclusion: true }]
}
