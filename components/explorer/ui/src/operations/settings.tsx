import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { fetchText, tenant } from '../api/client'
import { Failure, Toggle } from '../parts/common'
import { useLoad } from '../parts/load'
import { rootUrl } from '../server'

/** A tenant's limits come as YAML within JSON. */
function limitsText(answer: string): string {
  const parsed = JSON.parse(answer) as { runtime_overrides?: string; user_configurable_overrides?: unknown }
  const own = parsed.user_configurable_overrides
  return (
    (parsed.runtime_overrides ?? '') + (own ? `\n# set through the API\n${JSON.stringify(own, null, 2)}` : '')
  )
}

function Page(props: {
  address: string
  read: (answer: string) => string
  accept: string
  title: string
}): VNode {
  const loaded = useLoad(props.address, async (signal) =>
    props.read(await fetchText(props.address, signal, props.accept)),
  )
  if (loaded.error !== undefined && !loaded.loading)
    return <Failure error={loaded.error} retry={loaded.retry} />
  return (
    <pre class="command code" tabIndex={0} role="region" aria-label={props.title}>
      {loaded.data ?? 'Loading…'}
    </pre>
  )
}

const plain = (text: string): string =>
  text.replace(/^---\n/, '').trim() || 'Nothing differs from the defaults.'

/** What the server was told, on demand. Secrets are masked by the server. */
export function Settings({ prefix }: { prefix: string }): VNode {
  const shown = useSignal('')
  const name = tenant.value || 'single-tenant'
  const pages = [
    { title: 'Changed settings', path: 'status/config?mode=diff', read: plain, accept: 'text/plain' },
    {
      title: tenant.value ? `Limits of tenant ${name}` : 'Ingestion and query limits',
      path: `status/overrides/${encodeURIComponent(name)}`,
      read: limitsText,
      accept: 'application/json',
    },
    { title: 'Parts of the server', path: 'status/services', read: plain, accept: 'text/plain' },
    {
      title: 'Compaction and retention jobs',
      path: 'status/backendscheduler',
      read: plain,
      accept: 'text/plain',
    },
  ]
  const page = pages.find(({ title }) => title === shown.value)
  return (
    <section class="card">
      <div class="row-of-buttons">
        {pages.map(({ title }) => (
          <Toggle key={title} on={shown.value === title} onChange={(on) => (shown.value = on ? title : '')}>
            {title}
          </Toggle>
        ))}
      </div>
      {page && (
        <Page
          key={page.path}
          title={page.title}
          address={rootUrl(page.path, prefix)}
          read={page.read}
          accept={page.accept}
        />
      )}
    </section>
  )
}
