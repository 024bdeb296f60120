import type { GroupSummary, TopicEvent, TopicSummary } from '../../../../server/api/blocks/topic-routes.ts'
import { href } from '../../view/address.ts'
import { shellText, Text } from '../language.tsx'
import { apiPath, useApi } from '../shell/api.ts'
import { Empty, Loaded } from '../shell/loaded.tsx'
import { address, hrefWith } from '../shell/location.ts'
import {
  Badge,
  Count,
  JsonPreview,
  LinkTabs,
  NotFound,
  PageHead,
  type SectionProps,
  Time,
} from '../shell/parts.tsx'
import { PagedTable, Table, usePage } from '../shell/table.tsx'
import { GroupPage } from './group-page.tsx'
import { Projections } from './projections.tsx'
import { topicText } from './topic-text.ts'

/** Routes the URLs of the Topics section: `#/topics`, `#/topics/NAME` and `#/topics/NAME/groups/GROUP`. */
export function TopicsSection({ path: [topic, kind, group] }: SectionProps) {
  if (topic === undefined) return <TopicList />
  if (kind === undefined) return <TopicPage topic={topic} />
  return kind === 'groups' && group !== undefined ? <GroupPage topic={topic} group={group} /> : <NotFound />
}

const total = (groups: readonly GroupSummary[], field: 'lag' | 'dead_letters'): number =>
  groups.reduce((sum, group) => sum + group[field], 0)

function TopicList() {
  const text = topicText.value
  const topics = usePage<TopicSummary>('/v1/topics')
  return (
    <>
      <PageHead title={shellText.value.sections.topics} />
      {topics.found?.items.some(({ is_external }) => is_external) && (
        <p class="quiet">
          <Text of={text.someExternal} />
        </p>
      )}
      <PagedTable
        of={topics}
        keyOf={({ name }) => name}
        empty={text.none}
        columns={[
          {
            title: text.topic,
            kind: 'name',
            cell: ({ name }) => <a href={href(['topics', name])}>{name}</a>,
          },
          {
            title: text.groups,
            kind: 'wrap',
            cell: ({ name, groups }) =>
              groups.map((group, i) => (
                <>
                  {i > 0 && ', '}
                  <a href={href(['topics', name, 'groups', group.name])}>{group.name}</a>
                </>
              )),
          },
          {
            title: text.retained,
            kind: 'number',
            cell: (topic) => (topic.is_external ? text.inKafka : <Count of={topic.events} />),
          },
          {
            title: text.lag,
            kind: 'number',
            cell: (topic) => (topic.is_external ? text.unknown : <Count of={total(topic.groups, 'lag')} />),
          },
          {
            title: text.deadLetters,
            kind: 'number',
            cell: ({ name, groups }) => (
              <Count of={total(groups, 'dead_letters')} isBad href={href(['topics', name])} />
            ),
          },
        ]}
      />
      <Projections />
    </>
  )
}

function TopicPage({ topic }: { readonly topic: string }) {
  const text = topicText.value
  const groupHref = ({ name }: GroupSummary): string => href(['topics', topic, 'groups', name])
  return (
    <>
      <PageHead title={topic} crumbs={[[shellText.value.sections.topics, href(['topics'])]]} />
      <Loaded of={useApi<TopicSummary>(apiPath`/v1/topics/${topic}`)}>
        {({ groups, is_external }) => (
          <>
            <h2>{text.groups}</h2>
            <Table
              items={groups}
              keyOf={({ name }) => name}
              empty={text.noGroups}
              columns={[
                {
                  title: text.group,
                  kind: 'name',
                  cell: (group) => <a href={groupHref(group)}>{group.name}</a>,
                },
                {
                  title: text.members,
                  kind: 'number',
                  cell: ({ members }) => members || <Badge tone="warn">{text.noMembers}</Badge>,
                },
                {
                  title: text.lag,
                  kind: 'number',
                  cell: ({ lag }) => (is_external ? text.unknown : <Count of={lag} />),
                },
                { title: text.oldest, kind: 'number', cell: (group) => <Time ms={group.oldest_at_ms} /> },
                {
                  title: text.failing.title,
                  kind: 'number',
                  cell: (group) => <Count of={group.failing} isBad href={groupHref(group)} />,
                },
                {
                  title: text.deadLetters,
                  kind: 'number',
                  cell: (group) => <Count of={group.dead_letters} isBad href={groupHref(group)} />,
                },
              ]}
            />
            <h2>{text.events}</h2>
            {is_external ? <Empty text={text.external} /> : <Events topic={topic} />}
          </>
        )}
      </Loaded>
    </>
  )
}

const LATEST_PER_PARTITION = '20'

/** Lists a topic's events: either the latest ones, newest first, or all of them in pages. */
function Events({ topic }: { readonly topic: string }) {
  const text = topicText.value
  const isLatest = address.value.query.from !== 'start'
  const page = usePage<TopicEvent>(
    apiPath`/v1/topics/${topic}/events`,
    isLatest ? { cursor: 'latest', limit: LATEST_PER_PARTITION } : {},
  )
  const newestFirst = page.found && {
    items: page.found.items.toReversed().sort((left, right) => right.published_at_ms - left.published_at_ms),
  }
  return (
    <>
      <LinkTabs
        label={text.events}
        tabs={[
          { text: text.latest, href: hrefWith({ from: undefined }), isCurrent: isLatest },
          { text: text.fromStart, href: hrefWith({ from: 'start' }), isCurrent: !isLatest },
        ]}
      />
      <PagedTable
        of={isLatest ? { ...page, found: newestFirst } : page}
        keyOf={({ id }) => id}
        empty={text.noEvents}
        columns={[
          { title: text.key, kind: 'name', cell: ({ key }) => key },
          { title: text.published, cell: (event) => <Time ms={event.published_at_ms} /> },
          { title: text.data, kind: 'text', cell: ({ data }) => <JsonPreview of={data} /> },
        ]}
      />
    </>
  )
}
