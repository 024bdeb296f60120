import type { Outcome, ReplicaSet } from './replica-set.ts'

/** A headline and its explanation for each outcome. */
type Verdicts = Record<Outcome['type'], readonly [string, string]>

const en = {
  copies: 'Replicas',
  writeQuorum: 'Write',
  readQuorum: 'Read',
  overlap: 'The quorums overlap',
  noOverlap: 'A read can miss a write',
  write: (version: number): string => `Write v${version}`,
  read: 'Read',
  reset: 'Reset',
  coordinator: 'Coordinator',
  replica: 'Replica',
  cutOff: 'Cut off',
  stale: 'stale',
  exchanges: { found: 'read', stored: 'write', repaired: 'repair', lost: 'no response' },
  verdicts: (
    version: number,
    { acknowledgedVersion, returnedVersion, readQuorum }: ReplicaSet,
  ): Verdicts => ({
    start: [
      `All replicas hold v${version}`,
      'Cut off replica 1, and then write. Changing N or W starts again from here.',
    ],
    cut: ['The replica is cut off', `It keeps v${version}, and receives no reads or writes.`],
    reconnected: [
      'The replica is reconnected',
      `It still holds v${version}. Read to see what the client gets.`,
    ],
    readQuorumChanged: [
      `R is now ${readQuorum}`,
      'The replicas keep their values. Read to see what the client gets.',
    ],
    written: [`v${version} is acknowledged`, 'At least W replicas have stored it.'],
    unknown: [
      `The outcome of v${version} is unknown`,
      'Fewer than W replicas responded. Any replica that stored it keeps it.',
    ],
    read: [`The read returns v${version}`, 'Every replica that responded has this version.'],
    repaired: [
      `Read repair: v${version}`,
      'The responses differed. The read returns the newest, and writes it to the replicas that sent an older one.',
    ],
    unacknowledged: [
      `Unacknowledged value: v${version}`,
      'The outcome of its write was unknown, but the read finds it and returns it.',
    ],
    stale: [
      `Stale read: v${version}`,
      `v${acknowledgedVersion} was acknowledged, but no replica that responded has it. Raise R, and read again.`,
    ],
    backwards: [
      `Back in time: v${version} after v${returnedVersion}`,
      `An earlier read returned v${returnedVersion}, but that write was never acknowledged, and no replica that responded now has it.`,
    ],
    unavailable: ['The read fails', 'Fewer than R replicas responded. Reconnect a replica, or lower R.'],
  }),
}

const ko: typeof en = {
  copies: '복제본',
  writeQuorum: '쓰기',
  readQuorum: '읽기',
  overlap: '두 쿼럼이 겹칩니다',
  noOverlap: '읽기가 쓰기를 놓칠 수 있습니다',
  write: (version) => `v${version} 쓰기`,
  read: '읽기',
  reset: '처음부터',
  coordinator: '코디네이터',
  replica: '복제본',
  cutOff: '연결 끊기',
  stale: '뒤처짐',
  exchanges: { found: '읽기', stored: '쓰기', repaired: '복구', lost: '응답 없음' },
  verdicts: (version, { acknowledgedVersion, returnedVersion, readQuorum }) => ({
    start: [
      `모든 복제본의 값이 v${version}입니다`,
      '복제본 1의 연결을 끊고 값을 써 보세요. N이나 W를 바꾸면 여기서 다시 시작합니다.',
    ],
    cut: ['복제본의 연결이 끊겼습니다', `값은 v${version} 그대로이고, 읽기도 쓰기도 받지 못합니다.`],
    reconnected: [
      '복제본이 다시 연결되었습니다',
      `값은 여전히 v${version}입니다. 어떤 값이 읽히는지 확인해 보세요.`,
    ],
    readQuorumChanged: [
      `이제 R = ${readQuorum}입니다`,
      '복제본의 값은 그대로입니다. 어떤 값이 읽히는지 확인해 보세요.',
    ],
    written: [`v${version} 쓰기에 성공했습니다`, 'W개 이상의 복제본이 저장했습니다.'],
    unknown: [
      `v${version} 쓰기의 결과를 알 수 없습니다`,
      '응답한 복제본이 W개보다 적습니다. 이미 저장한 복제본이 있다면 그 값은 남습니다.',
    ],
    read: [`읽은 값은 v${version}입니다`, '응답한 복제본이 모두 이 버전을 갖고 있습니다.'],
    repaired: [
      `읽기 복구: v${version}`,
      '응답이 서로 달랐습니다. 가장 새로운 값을 반환하고, 오래된 값을 보낸 복제본에도 써 줍니다.',
    ],
    unacknowledged: [
      `성공 응답이 없었던 값 읽기: v${version}`,
      '결과를 알 수 없는 쓰기였지만, 응답한 복제본은 모두 이 버전을 갖고 있습니다.',
    ],
    stale: [
      `오래된 값 읽기: v${version}`,
      `v${acknowledgedVersion} 쓰기는 성공했지만 응답한 복제본에는 그 값이 없습니다. R을 늘리고 다시 읽어 보세요.`,
    ],
    backwards: [
      `과거로 돌아간 읽기: v${returnedVersion} 다음에 v${version}`,
      `앞선 읽기는 v${returnedVersion} 값을 반환했습니다. 하지만 그 쓰기는 성공 응답을 받지 못했고, 이번에 응답한 복제본에는 그 값이 없습니다.`,
    ],
    unavailable: [
      '읽기에 실패했습니다',
      '응답한 복제본이 R개보다 적습니다. 복제본을 다시 연결하거나 R을 줄여 보세요.',
    ],
  }),
}

export const texts = { en, ko }
