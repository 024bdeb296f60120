import type { PbftMessage } from '../../../../../protocols/pbft/message.ts'
import type { Narration } from '../story-recorder.ts'
import { valueAt, words } from './words.ts'

export const narratePbft: Narration<PbftMessage> = {
  say(message) {
    switch (message.type) {
      case 'propose':
        return {
          ...words('WHO proposed to WHOM: WHAT.', 'WHO가 WHOM에게 제안했습니다: WHAT.'),
          what: valueAt(message.value, message.place),
        }
      case 'prepare':
        return {
          ...words('WHO signed a prepare message: WHAT.', 'WHO가 받은 값에 서명했습니다: WHAT.'),
          what: valueAt(message.value, message.place),
        }
      case 'commit':
        return {
          ...words(
            'WHO saw a quorum of matching prepares, and signed a commit message: WHAT.',
            'WHO가 3분의 2를 넘는 노드가 같은 값을 받았다고 서명했습니다: WHAT.',
          ),
          what: valueAt(message.value, message.place),
        }
      case 'view-change':
        return words(
          'WHO timed out, and requested a view change.',
          'WHO가 더 기다리지 않고 다른 리더를 요구했습니다.',
        )
      case 'new-view':
        return words(
          'WHO announced a new view to WHOM, with proof that a quorum requested it.',
          'WHO가 3분의 2를 넘는 노드가 자신을 리더로 원한다는 것을 WHOM에게 보였습니다.',
        )
      case 'decided': {
        const { value, place } = message.certificate
        return {
          ...words(
            'WHO sent proof of the decision to WHOM: WHAT.',
            'WHO가 WHOM에게 결정을 증명했습니다: WHAT.',
          ),
          what: valueAt(value, place),
        }
      }
      case 'ask':
        return undefined
    }
  },
  leads(message) {
    if (message.type === 'propose' || message.type === 'new-view') return message.view
    return undefined
  },
  tellsDecision: ({ type }) => type === 'decided',
}
