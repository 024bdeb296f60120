import { expect, test } from 'vitest'
import { describeSettings } from './describe-settings.ts'

test('a split keyspace is described with its partition key, if it has one', () => {
  expect(describeSettings({ copy: 'consensus', split: 'ring', partitions: 4, until: '/' })).toBe(
    'split ring by the prefix before "/", made with 4 partitions',
  )
  expect(describeSettings({ copy: 'consensus', split: 'range' })).toBe('split range, made with 1 partition')
})
