import type { ZabMessage } from '../../../../../protocols/zab/message.ts'
import type { Narration } from '../story-recorder.ts'
import { valueAt, words } from './words.ts'

export const narrateZab: Narration<ZabMessage> = {
  say(message) {
    switch (message.type) {
      case 'vote':
        return message.isSettled
          ? undefined
          : words(
              'WHO exchanged votes to elect the node with the newest history.',
              'WHO가 가장 많이 아는 노드를 찾았습니다.',
            )
      case 'follow':
        return words('WHO offered to follow WHOM.', 'WHO가 WHOM를 따르겠다고 했습니다.')
      case 'new-epoch':
        return words(`WHO began epoch ${message.epoch}.`, `WHO가 새 에포크(${message.epoch})를 시작했습니다.`)
      case 'epoch-accepted':
        return words(
          'WHO promised WHOM to reject older epochs, and sent the stored history.',
          'WHO가 이전 리더를 따르지 않겠다고 WHOM에게 약속하고, 자기 기록을 보냈습니다.',
        )
      case 'new-leader':
        return words('WHO sent the newest history to WHOM.', 'WHO가 가장 새로운 기록을 WHOM에게 주었습니다.')
      case 'propose':
        return {
          ...words('WHO proposed WHAT to WHOM.', 'WHO가 WHOM에게 WHAT 값을 제안했습니다.'),
          what: valueAt(message.value),
        }
      case 'has':
        return words('WHO stored the entries from WHOM.', 'WHO가 WHOM에게서 받은 것을 저장했습니다.')
      case 'decided':
        return undefined
    }
  },
  leads: (message) =>
    message.type === 'new-leader' || message.type === 'propose' || message.type === 'decided'
      ? message.epoch
      : undefined,
  tellsDecision: () => false,
}
