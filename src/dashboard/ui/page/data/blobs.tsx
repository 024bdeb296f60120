import type { ListedBlob } from '../../../../server/api/blocks/blob-routes.ts'
import type { Contents } from '../../../../server/api/console/lists.ts'
import { href } from '../../view/address.ts'
import { formatBytes } from '../../view/format-bytes.ts'
import { messages } from '../language.tsx'
import { useContents } from '../polling/use-contents.ts'
import { apiPath } from '../shell/api.ts'
import { ContentsTable } from '../shell/contents-table.tsx'
import { JsonPreview, PageHead, Time } from '../shell/parts.tsx'
import { type Column, PagedTable, usePage } from '../shell/table.tsx'
import { hasNodes } from '../state.ts'
import { dataText } from './data-text.ts'
import { Replication } from './keyspaces.tsx'

export function BlobStores() {
  const names = dataText.value.blobs
  const columns: Column<Contents['blobs']>[] = [
    {
      title: names.store,
      kind: 'name',
      cell: ({ name }) => <a href={href(['data', 'blobs', name])}>{name}</a>,
    },
  ]
  if (hasNodes.value) {
    columns.push({
      title: messages.value.keyspaces.kept,
      kind: 'sentence',
      cell: ({ keyspace, settings }) => <Replication name={keyspace} settings={settings} />,
    })
  }
  return <ContentsTable of={useContents('blobs')} empty={names.none} columns={columns} />
}

/** The blobs of one store, by key. */
export function BlobStorePage({ store }: { readonly store: string }) {
  const { blobs: names, tabs, size } = dataText.value
  return (
    <>
      <PageHead title={store} crumbs={[[tabs.blobs, href(['data', 'blobs'])]]} />
      <PagedTable
        of={usePage<ListedBlob>(apiPath`/v1/blobs/${store}`)}
        keyOf={({ key }) => key}
        empty={names.isEmpty}
        columns={[
          { title: messages.value.keys.key, kind: 'name', cell: ({ key }) => <span title={key}>{key}</span> },
          { title: size, kind: 'number', cell: (blob) => formatBytes(blob.size_bytes) },
          { title: names.created, cell: (blob) => <Time ms={blob.created_at_ms} /> },
          { title: names.expires, cell: (blob) => <Time ms={blob.expires_at_ms} /> },
          {
            title: names.metadata,
            kind: 'text',
            cell: ({ metadata }) => metadata !== undefined && <JsonPreview of={metadata} />,
          },
        ]}
      />
    </>
  )
}
