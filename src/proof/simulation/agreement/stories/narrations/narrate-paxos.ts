import type { PaxosMessage } from '../../../../../protocols/paxos/message.ts'
import type { Narration } from '../story-recorder.ts'
import { valueAt, words } from './words.ts'

export const narratePaxos: Narration<PaxosMessage> = {
  say(message) {
    switch (message.type) {
      case 'prepare':
        return words(
          'WHO timed out waiting for a leader, and sent a prepare request to WHOM.',
          'WHO가 리더의 소식을 듣지 못해 WHOM에게 리더가 되겠다고 요청했습니다.',
        )
      case 'promise':
        return words(
          'WHO promised WHOM to reject lower ballots.',
          'WHO가 이전 리더를 거절하겠다고 WHOM에게 약속했습니다.',
        )
      case 'accept':
        return {
          ...words('WHO asked WHOM to accept WHAT.', 'WHO가 WHOM에게 WHAT 값을 받아들이라고 요청했습니다.'),
          what: valueAt(message.value, message.place),
        }
      case 'accepted':
        return words('WHO accepted the proposal of WHOM.', 'WHO가 WHOM의 요청을 받아들였습니다.')
      case 'refused':
        return words(
          'WHO rejected the request, having promised a higher ballot.',
          'WHO가 거절했습니다. 더 새로운 리더에게 약속했기 때문입니다.',
        )
      case 'decided':
        return {
          ...words('WHO sent the decision to WHOM: WHAT.', 'WHO가 WHOM에게 결정을 알렸습니다: WHAT.'),
          what: valueAt(message.value, message.place),
        }
      case 'behind':
        return words('WHO asked WHOM for the missing values.', 'WHO가 WHOM에게 놓친 값을 물었습니다.')
      case 'heartbeat':
        return undefined
    }
  },
  leads: (message) =>
    message.type === 'accept' || message.type === 'heartbeat' ? message.ballot : undefined,
  tellsDecision: ({ type }) => type === 'decided',
}
