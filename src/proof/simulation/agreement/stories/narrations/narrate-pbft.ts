import type { PbftMessage } from '../../../../../protocols/pbft/message.ts'
import type { Words } from '../../../../../protocols/story/story.ts'
import type { MaybeLie } from '../lying-follower.ts'
import type { Narration } from './narration.ts'
import { valueAt, words } from './words.ts'

export const narratePbft: Narration<PbftMessage & MaybeLie> = {
  say(message) {
    if (message.isLie && 'value' in message) {
      const { en, ko } = names[message.type]
      return {
        ...words(
          `WHO lied to WHOM, signing a ${en} that contradicts the leader’s proposal: WHAT.`,
          `WHO가 리더의 제안과 다른 값으로 거짓 ${ko} 메시지를 WHOM에게 보냈습니다: WHAT.`,
        ),
        what: valueAt(message.value, message.place),
      }
    }
    switch (message.type) {
      case 'propose':
        return {
          ...words('WHO proposed to WHOM: WHAT.', 'WHO가 WHOM에게 사전 준비 메시지로 제안했습니다: WHAT.'),
          what: valueAt(message.value, message.place),
        }
      case 'prepare':
        return {
          ...words(
            'WHO sent a signed prepare to WHOM: WHAT.',
            'WHO가 서명한 준비 메시지를 WHOM에게 보냈습니다: WHAT.',
          ),
          what: valueAt(message.value, message.place),
        }
      case 'commit':
        return {
          ...words(
            'WHO held a quorum of matching prepares, and sent a commit to WHOM: WHAT.',
            'WHO가 일치하는 준비 메시지를 정족수만큼 가지고 있어 WHOM에게 커밋 메시지를 보냈습니다: WHAT.',
          ),
          what: valueAt(message.value, message.place),
        }
      case 'view-change':
        return words(
          `WHO asked WHOM to change to view ${message.change.view}, to replace the leader.`,
          `WHO가 리더를 바꾸려고 WHOM에게 뷰 변경(뷰 ${message.change.view})을 요청했습니다.`,
        )
      case 'new-view':
        return {
          ...words(
            'WHO announced a new view to WHOM, with proof that a quorum requested it.',
            'WHO가 정족수가 뷰 변경을 요청했다는 증명과 함께 WHOM에게 새 뷰를 알렸습니다.',
          ),
          explanation: words(
            'The nodes lead the views in turn. An old leader may not know of the new view yet, but it cannot commit without a quorum.',
            '리더는 뷰마다 노드가 돌아가며 맡습니다. 이전 리더는 새 뷰를 아직 모를 수 있지만, 정족수 없이는 커밋하지 못합니다.',
          ),
        }
      case 'decided': {
        const { value, place } = message.certificate
        return {
          ...words(
            'WHO sent proof of the decision to WHOM: WHAT.',
            'WHO가 WHOM에게 커밋 인증서를 보냈습니다: WHAT.',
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
  name: ({ type }) => names[type],
}

const names: Readonly<Record<PbftMessage['type'], Words>> = {
  propose: words('pre-prepare', '사전 준비'),
  prepare: words('prepare', '준비'),
  commit: words('commit', '커밋'),
  'view-change': words('view change', '뷰 변경'),
  'new-view': words('new view', '새 뷰'),
  ask: words('catch-up request', '누락 값 요청'),
  decided: words('commit certificate', '커밋 인증서'),
}
