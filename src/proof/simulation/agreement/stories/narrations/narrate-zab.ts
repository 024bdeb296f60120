import type { Words } from '../../../../../protocols/story/story.ts'
import type { ZabMessage } from '../../../../../protocols/zab/message.ts'
import type { Narration } from './narration.ts'
import { takeover, valueAt, words } from './words.ts'

export const narrateZab: Narration<ZabMessage> = {
  say(message) {
    switch (message.type) {
      case 'vote':
        return message.isSettled
          ? undefined
          : words(
              'WHO sent votes to WHOM, to elect the node with the newest history.',
              'WHO가 히스토리가 가장 최신인 노드를 선출하려고 WHOM에게 투표를 보냈습니다.',
            )
      case 'follow':
        return words('WHO reported to WHOM as a follower.', 'WHO가 WHOM에게 팔로워로서 상태를 알렸습니다.')
      case 'new-epoch':
        return words(
          `WHO proposed epoch ${message.epoch} to WHOM.`,
          `WHO가 WHOM에게 새 에포크(${message.epoch})를 제안했습니다.`,
        )
      case 'epoch-accepted':
        return words(
          'WHO promised WHOM to reject older epochs, and sent the stored history.',
          'WHO가 이전 에포크를 거부하겠다고 WHOM에게 약속하고, 저장된 히스토리를 보냈습니다.',
        )
      case 'new-leader':
        return words('WHO sent the newest history to WHOM.', 'WHO가 최신 히스토리를 WHOM에게 보냈습니다.')
      case 'propose':
        return {
          ...words('WHO proposed WHAT to WHOM.', 'WHO가 WHOM에게 WHAT 값을 제안했습니다.'),
          what: valueAt(message.value),
        }
      case 'has':
        return words(
          `WHO acknowledged a history of length ${message.length} to WHOM.`,
          `WHO가 길이 ${message.length}의 히스토리를 저장했다고 WHOM에게 응답했습니다.`,
        )
      case 'decided':
        return undefined
    }
  },
  takeover,
  leads: (message) =>
    message.type === 'new-leader' || message.type === 'propose' || message.type === 'decided'
      ? message.epoch
      : undefined,
  name: ({ type }) => names[type],
}

const names: Readonly<Record<ZabMessage['type'], Words>> = {
  vote: words('vote', '투표'),
  follow: words('offer to follow', '팔로우 요청'),
  'new-epoch': words('new epoch', '새 에포크'),
  'epoch-accepted': words('epoch acknowledgement', '에포크 수락'),
  'new-leader': words('history', '히스토리 동기화'),
  propose: words('proposal', '제안'),
  has: words('acknowledgement', '저장 응답'),
  decided: words('commit', '커밋'),
}
