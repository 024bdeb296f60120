import type { SentByRaft } from '../../raft-nodes.ts'
import type { Narration } from '../story-recorder.ts'
import { valueAt, words } from './words.ts'

export const narrateRaft: Narration<SentByRaft> = {
  say(message) {
    switch (message.type) {
      case 'vote-request':
        return message.preVote
          ? words(
              'WHO timed out waiting for a leader, and requested pre-votes from WHOM.',
              'WHO가 리더의 소식을 듣지 못해 WHOM에게 자신을 뽑아 줄지 물었습니다.',
            )
          : words(
              `WHO asked WHOM for their votes in term ${message.term}.`,
              `WHO가 WHOM에게 임기 ${message.term}의 표를 요청했습니다.`,
            )
      case 'vote-response':
        if (message.preVote) {
          return message.granted
            ? words(
                'WHO granted the pre-vote, having heard from no leader either.',
                'WHO도 리더의 소식을 듣지 못해 그러겠다고 답했습니다.',
              )
            : words(
                'WHO rejected the pre-vote request of WHOM.',
                'WHO가 WHOM에게 투표하지 않겠다고 답했습니다.',
              )
        }
        return message.granted
          ? words('WHO voted for WHOM.', 'WHO가 WHOM에게 투표했습니다.')
          : words('WHO did not vote for WHOM.', 'WHO가 WHOM에게 투표하지 않았습니다.')
      case 'append-request': {
        const values = message.entries.map(({ data }) => data).filter((value) => value !== '')
        if (values.length === 0) return undefined
        return {
          ...words('WHO sent WHAT to WHOM.', 'WHO가 WHOM에게 WHAT 값을 보냈습니다.'),
          what: valueAt(values.join(', ')),
        }
      }
      case 'append-response':
        return message.accepted
          ? words('WHO stored the entries from WHOM.', 'WHO가 WHOM에게서 받은 것을 저장했습니다.')
          : words(
              'WHO rejected the entries, because the preceding entry is missing.',
              'WHO가 그 앞의 값을 놓쳤습니다.',
            )
      default:
        return undefined
    }
  },
  leads: ({ type, term }) => (type === 'append-request' || type === 'heartbeat' ? term : undefined),
  tellsDecision: () => false,
}
