import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { loadCounts } from '../api/figures'
import { EdgeTable } from '../map/table'
import { Extent, Method } from '../map/method'
import { useMap } from '../map/use-map'
import { lifeOf, trim } from '../overview/activity'
import { FigureTable } from '../overview/figure-table'
import { groupConditions, groupName, VERSION } from '../overview/groups'
import { filterBy, scope } from '../overview/scope'
import type { Survey } from '../overview/survey'
import { Dashboard } from '../overview/view'
import { Failure, serviceClass } from '../parts/common'
import { useLoad } from '../parts/load'
import { link, route } from '../route'
import { loadInstances, type Instances } from './instances'
import { serviceName } from './link'

/** The figures by one attribute of the resource. */
function Parts({ title, survey, by, groups, chart }: Instances & { title: string; survey: Survey }): VNode {
  const { time } = survey.activity
  const all = chart && lifeOf(chart, chart.series)
  return (
    <FigureTable
      title={title}
      survey={survey}
      by={by}
      groups={groups}
      timeOf={(key) =>
        trim(
          time,
          chart &&
            lifeOf(
              chart,
              chart.series.filter(({ labels }) => (labels[by] ?? 'nil') === key),
            ),
          all,
        )
      }
      name={(group) => {
        const only = groupConditions(group, [by])
        return only ? (
          <button
            type="button"
            class="link"
            title={`Only this ${title.toLowerCase()}`}
            onClick={() => filterBy(...only)}
          >
            {groupName(group.labels, [by])}
          </button>
        ) : (
          <span class="muted">
            No <code>{by.replace('resource.', '')}</code>
          </span>
        )
      }}
    />
  )
}

function VersionsAndInstances({ survey }: { survey: Survey }): VNode {
  const { key, requests, range, activity } = survey
  const versions = useLoad(key, (signal) => loadCounts(requests, [VERSION], range, signal))
  const instances = useLoad(key, (signal) => loadInstances(survey, signal))
  const failed = [versions, instances].find(({ error, loading }) => error !== undefined && !loading)
  const hasVersions = versions.data?.some((group) => group.key !== 'nil')
  return (
    <div class="cards">
      {failed && <Failure error={failed.error} retry={failed.retry} />}
      {(hasVersions || !instances.data) && (
        <Parts
          title="Version"
          survey={survey}
          by={VERSION}
          groups={versions.data ?? []}
          chart={activity.versions}
        />
      )}
      {instances.data && (
        <Parts key={instances.data.by} title="Instance" survey={survey} {...instances.data} />
      )}
    </div>
  )
}

/** The service's edges of the map. */
function Neighbours({ service, survey }: { service: string; survey: Survey }): VNode {
  const loaded = useMap(survey.key, { service })
  if (loaded.error !== undefined && !loaded.loading)
    return <Failure error={loaded.error} retry={loaded.retry} />
  if (!loaded.data) return <p class="card card-empty muted">Loading…</p>
  const node = loaded.data.graph.node('service', service)
  const edges = loaded.data.graph.edgesOf(node)
  return (
    <div class={`cards ${loaded.loading ? 'stale' : ''}`}>
      <Extent map={loaded.data} readAll={loaded.readAll} />
      <EdgeTable title="Callers" ends={['from']} edges={edges.filter(({ to }) => to === node)} />
      <EdgeTable title="Callees" ends={['to']} edges={edges.filter(({ from }) => from === node)} />
      <Method map={loaded.data} service={node} />
    </div>
  )
}

/** One service: its requests, versions, instances, endpoints, callers and callees. */
export function ServiceView(): VNode {
  const { id: service, params } = route.value
  const { links } = scope.value
  useEffect(() => {
    document.title = `${serviceName(service)} · Vivace`
  }, [service])
  return (
    <div class="page" key={service}>
      <header class={`service-head ${serviceClass(service)}`}>
        <h1>
          <span class="dot" /> {serviceName(service)}
        </h1>
        <a href={link('search', links)}>Traces</a>
        <a href={link('errors', links)}>Error groups</a>
        <a href={link('map', { ...links, q: params['q'], node: `service:${service}` })}>On the map</a>
      </header>
      <Dashboard
        table={(survey) => <VersionsAndInstances survey={survey} />}
        more={(survey) => <Neighbours service={service} survey={survey} />}
      />
    </div>
  )
}
