import type { CommitMessage, Stage } from '../../../../../protocols/commit/message.ts'
import type { Words } from '../../../../../protocols/story/story.ts'
import type { Narration } from './narration.ts'
import { words } from './words.ts'

export const narrateCommit: Narration<CommitMessage> = {
  say(message) {
    switch (message.type) {
      case 'prepare':
        return words(
          'WHO asked WHOM to prepare and vote.',
          'WHO가 WHOM에게 준비 요청을 보내 투표를 요구했습니다.',
        )
      case 'vote':
        return message.isYes
          ? words(
              'WHO voted yes; locks are held until the decision arrives.',
              'WHO가 찬성 투표를 했고, 결정이 도착할 때까지 잠금을 유지합니다.',
            )
          : words('WHO voted no.', 'WHO가 반대 투표를 했습니다.')
      case 'pre-commit':
        return words(
          'WHO sent pre-commit to WHOM: all participants voted yes.',
          '모든 참여자가 찬성해, WHO가 WHOM에게 사전 커밋을 보냈습니다.',
        )
      case 'pre-committed':
        return words('WHO acknowledged the pre-commit.', 'WHO가 사전 커밋에 응답했습니다.')
      case 'decision':
        return message.decision === 'committed'
          ? words('WHO told WHOM to commit.', 'WHO가 WHOM에게 커밋하라고 알렸습니다.')
          : words('WHO told WHOM to abort.', 'WHO가 WHOM에게 중단하라고 알렸습니다.')
      case 'ask-stage':
        return words(
          'WHO timed out waiting for the coordinator, and requested the state of WHOM.',
          'WHO가 코디네이터를 기다리다 타임아웃되어 WHOM에게 상태를 요청했습니다.',
        )
      case 'stage':
        return stages[message.stage]
      case 'ask-decision':
        return words('WHO asked WHOM for the decision.', 'WHO가 WHOM에게 결정을 요청했습니다.')
    }
  },
  leads(message) {
    switch (message.type) {
      case 'prepare':
        return 0
      case 'pre-commit':
      case 'ask-stage':
        return message.turn
      default:
        return undefined
    }
  },
  name: ({ type }) => names[type],
}

const stages: Readonly<Record<Stage, Words>> = {
  working: words('WHO had not voted.', 'WHO는 아직 투표하지 않았습니다.'),
  ready: words(
    'WHO responded: voted yes, decision unknown.',
    'WHO가 찬성했지만 결정은 모른다고 응답했습니다.',
  ),
  'pre-committed': words('WHO responded: pre-committed.', 'WHO가 사전 커밋 상태라고 응답했습니다.'),
  committed: words('WHO responded: committed.', 'WHO가 이미 커밋했다고 응답했습니다.'),
  aborted: words('WHO responded: aborted.', 'WHO가 이미 중단했다고 응답했습니다.'),
}

const names: Readonly<Record<CommitMessage['type'], Words>> = {
  prepare: words('prepare request', '준비 요청'),
  vote: words('vote', '투표'),
  'pre-commit': words('pre-commit', '사전 커밋'),
  'pre-committed': words('pre-commit acknowledgement', '사전 커밋 응답'),
  decision: words('decision', '결정'),
  'ask-stage': words('state request', '상태 요청'),
  stage: words('state response', '상태 응답'),
  'ask-decision': words('decision request', '결정 요청'),
}
