import type { PaxosMessage } from '../../../../../protocols/paxos/message.ts'
import type { Words } from '../../../../../protocols/story/story.ts'
import type { MaybeLie } from '../lying-follower.ts'
import type { Narration } from './narration.ts'
import { valueAt, words } from './words.ts'

export const narratePaxos: Narration<PaxosMessage & MaybeLie> = {
  say(message) {
    switch (message.type) {
      case 'prepare':
        return words(
          'WHO timed out waiting for a leader, and sent a prepare request to WHOM.',
          'WHO가 리더를 기다리다 타임아웃되어 WHOM에게 준비 요청을 보냈습니다.',
        )
      case 'promise':
        return words(
          'WHO promised WHOM to reject lower ballots.',
          'WHO가 더 낮은 제안 번호를 거부하겠다고 WHOM에게 약속했습니다.',
        )
      case 'accept':
        return {
          ...words('WHO asked WHOM to accept WHAT.', 'WHO가 WHOM에게 수락 요청을 보냈습니다: WHAT.'),
          what: valueAt(message.value, message.place),
        }
      case 'accepted':
        return words('WHO accepted the proposal of WHOM.', 'WHO가 WHOM의 제안을 수락했습니다.')
      case 'refused':
        return words(
          'WHO rejected the request of WHOM, having promised a higher ballot.',
          'WHO가 더 높은 제안 번호에 약속했으므로 WHOM의 요청을 거부했습니다.',
        )
      case 'decided':
        return {
          ...(message.isLie
            ? words(
                'WHO lied to WHOM, announcing a decision that was never made: WHAT.',
                'WHO가 WHOM에게 내려진 적 없는 결정을 거짓으로 알렸습니다: WHAT.',
              )
            : words('WHO sent the decision to WHOM: WHAT.', 'WHO가 WHOM에게 결정을 알렸습니다: WHAT.')),
          what: valueAt(message.value, message.place),
        }
      case 'behind':
        return words('WHO asked WHOM for the missing values.', 'WHO가 WHOM에게 누락된 값을 요청했습니다.')
      case 'heartbeat':
        return undefined
    }
  },
  leads: (message) =>
    message.type === 'accept' || message.type === 'heartbeat' ? message.ballot : undefined,
  sayRole(before, { isLeader }) {
    if (isLeader === before.isLeader) return undefined
    return isLeader
      ? words(
          'WHO became the leader, because a majority promised it.',
          'WHO가 과반수의 약속을 받아 리더가 되었습니다.',
        )
      : words(
          'WHO stepped down as leader, because it saw a higher ballot.',
          'WHO가 더 높은 제안 번호를 확인하고 리더에서 물러났습니다.',
        )
  },
  name: ({ type }) => names[type],
}

const names: Readonly<Record<PaxosMessage['type'], Words>> = {
  prepare: words('prepare request', '준비 요청'),
  promise: words('promise', '약속'),
  accept: words('accept request', '수락 요청'),
  accepted: words('acceptance', '수락'),
  refused: words('rejection', '거부'),
  decided: words('decision', '결정'),
  heartbeat: words('heartbeat', '하트비트'),
  behind: words('catch-up request', '누락 값 요청'),
}
