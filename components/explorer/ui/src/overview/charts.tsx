import type { ComponentChildren, VNode } from 'preact'
import { number, percent, seconds } from '../format'
import { Failure, IconButton } from '../parts/common'
import { lazyView } from '../parts/lazy'
import { LineChart } from '../parts/line-chart'
import { useLoad, type Loaded } from '../parts/load'
import { spansQuery } from '../query'
import { change, route } from '../route'
import { grouping } from './groups'
import { loadDurations, loadRates, type Drawn } from './lines'
import { scope } from './scope'
import type { Survey } from './survey'

const Affected = lazyView(async () => (await import('../causes/affected')).Affected, 'small')
const Lasting = lazyView(async () => (await import('./lasting-notice')).Lasting, 'hidden')

function ChartCard(props: {
  title: string
  loaded: Loaded<unknown>
  chart: Drawn | undefined
  format: (value: number) => string
  none: string
  marks: number[]
  stacked?: boolean
  children?: ComponentChildren
}): VNode {
  const { loaded, chart, none, ...rest } = props
  const failed = loaded.error !== undefined && !loaded.loading
  if (failed || !chart || chart.lines.length === 0) {
    return (
      <section class="card">
        <h2>{props.title}</h2>
        {failed ? (
          <Failure error={loaded.error} retry={loaded.retry} />
        ) : (
          <p class="muted card-empty">{chart ? none : 'Loading…'}</p>
        )}
      </section>
    )
  }
  return (
    <div class={loaded.loading ? 'stale' : ''}>
      <LineChart {...rest} {...chart} estimated={scope.value.estimated} />
    </div>
  )
}

/** Rate, errors and duration over time. */
export function Charts({ survey, marks }: { survey: Survey; marks: number[] }): VNode {
  const by = grouping()
  const key = `${survey.key} ${by.join()}`
  const rates = useLoad(key, (signal) => loadRates(survey, by, signal))
  const durations = useLoad(key, (signal) => loadDurations(survey, by, signal))
  const shared = { marks, loaded: rates, none: survey.all ? 'No spans' : 'No requests' }
  const isLoaded = [rates, durations].every(({ loading, error }) => !loading && error === undefined)
  const hasErrors = survey.services.some(({ errors }) => errors > 0)
  const isOpen = hasErrors && route.value.params['affected'] === 'errors'
  const toggle = (): void => change({ affected: isOpen ? undefined : 'errors' })
  const failed = spansQuery(survey.requests, 'status = error')
  return (
    <>
      {by.length === 0 && isLoaded && rates.data && durations.data && (
        <Lasting
          ratio={rates.data.ratio}
          durations={durations.data}
          step={survey.step}
          what={survey.all ? 'spans' : 'requests'}
        />
      )}
      <div class="cards four">
        <ChartCard
          {...shared}
          title={`${survey.all ? 'Spans' : 'Requests'} per second`}
          chart={rates.data?.requests}
          format={number}
          stacked
        />
        <ChartCard {...shared} title="Error ratio" chart={rates.data?.ratio} format={percent}>
          {hasErrors && (
            <button type="button" aria-expanded={isOpen} onClick={toggle}>
              Who is affected?
            </button>
          )}
        </ChartCard>
        <ChartCard
          {...shared}
          title="Errors per second"
          chart={rates.data?.errors}
          format={number}
          none={survey.all ? 'No span failed' : 'No request failed'}
          stacked
        />
        <ChartCard
          {...shared}
          title={by.length > 0 ? 'Duration p95' : 'Duration'}
          loaded={durations}
          chart={durations.data}
          format={seconds}
        />
      </div>
      {isOpen && (
        <section class="card">
          <header class="card-head">
            <h2>What sets the failed {survey.all ? 'spans' : 'requests'} apart</h2>
            <IconButton icon="close" label="Close the attributes" onClick={toggle} />
          </header>
          <Affected q={failed} baselineQ={survey.requests} listed={failed} range={survey.range} />
        </section>
      )}
    </>
  )
}
