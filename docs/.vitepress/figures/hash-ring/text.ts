import { nameOf, type Resize } from './ring-view.ts'

const en = {
  key: 'Key',
  nextKey: 'Next key',
  copies: 'Replicas',
  virtualNodes: 'Virtual nodes per node',
  shares: 'Share of 10,000 keys. Dashed: the mean.',
  add: 'Add a node',
  remove: 'Remove a node',
  moved: ({ before, after }: Resize): string =>
    `Keys that moved when ${after > before ? `${nameOf(after)} joined` : `${nameOf(before)} left`}`,
  walk(owner: string, others: readonly string[], skipped: number): string {
    const first = `${owner} has the first point clockwise, and owns the key.`
    if (others.length === 0) return first
    const next = `The next ${others.length === 1 ? 'replica is' : 'replicas are'} on ${others.join(' and ')}`
    if (skipped === 0) return `${first} ${next}.`
    return `${first} ${next}, skipping ${skipped} ${skipped === 1 ? 'point' : 'points'} of chosen nodes.`
  },
}

const ko: typeof en = {
  key: '키',
  nextKey: '다음 키',
  copies: '복제본',
  virtualNodes: '노드당 가상 노드 수',
  shares: '키 10,000개 중 맡은 비율(점선은 평균)',
  add: '노드 추가',
  remove: '노드 제거',
  moved: ({ before, after }) =>
    `${after > before ? `${nameOf(after)} 추가` : `${nameOf(before)} 제거`}로 이동한 키`,
  walk(owner, others, skipped) {
    const first = `시계 방향으로 처음 만나는 ${owner} 노드가 키를 맡습니다.`
    if (others.length === 0) return first
    const skip = skipped === 0 ? '' : `이미 고른 노드의 점 ${skipped}개는 건너뛰고, `
    return `${first} ${skip}다음 복제본은 ${others.join(', ')} 노드에 둡니다.`
  },
}

export const texts = { en, ko }
