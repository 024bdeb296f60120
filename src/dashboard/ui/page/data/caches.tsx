import { formatBytes } from '../../view/format-bytes.ts'
import { useContents } from '../polling/use-contents.ts'
import { ContentsTable } from '../shell/contents-table.tsx'
import { Count } from '../shell/parts.tsx'
import { dataText } from './data-text.ts'

/** The caches that have entries in the store. */
export function Caches() {
  const { caches: names, size } = dataText.value
  return (
    <ContentsTable
      of={useContents('caches')}
      empty={names.none}
      columns={[
        { title: names.cache, kind: 'name', cell: ({ name }) => name },
        {
          title: names.entries,
          kind: 'number',
          cell: ({ entries, isLowerBound }) => <Count of={entries} isLowerBound={isLowerBound} />,
        },
        {
          title: size,
          kind: 'number',
          cell: ({ sizeBytes, isLowerBound }) => `${formatBytes(sizeBytes)}${isLowerBound ? '+' : ''}`,
        },
      ]}
    />
  )
}
