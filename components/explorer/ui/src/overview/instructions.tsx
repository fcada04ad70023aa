import { signal } from '@preact/signals'
import type { VNode } from 'preact'
import { tenant } from '../api/client'
import { CopyButton, Toggle } from '../parts/common'
import { server, settings } from '../server'
import { addresses, collector, curl, LANGUAGES, variables } from './recipes'
import './instructions.css'

const SOURCES = ['Python', 'Node.js', 'Java', 'Collector'] as const
const source = signal<(typeof SOURCES)[number]>('Python')

function Snippet({ text, name, class: kind = '' }: { text: string; name: string; class?: string }): VNode {
  return (
    <div class="snippet" role="group" aria-label={name}>
      <pre class={`code ${kind}`}>{text}</pre>
      <CopyButton text={() => text} label="Copy" />
    </div>
  )
}

/** How to send traces to this server, without a change to the application's code. */
export function Instructions(): VNode {
  const receivers = server.value?.receivers ?? []
  const to = {
    ...addresses(receivers, location.hostname),
    // Several tenants can be read at once, but not written.
    tenant: tenant.value.split('|')[0] ?? '',
    needsToken: settings.value?.gateway_enabled ?? false,
  }
  const language = source.value === 'Collector' ? null : LANGUAGES[source.value]
  return (
    <div class="instructions">
      <h2>Connect your application</h2>
      <div class="row-of-buttons" role="group" aria-label="Source of traces">
        {SOURCES.map((name) => (
          <Toggle key={name} on={name === source.value} onChange={() => (source.value = name)}>
            {name}
          </Toggle>
        ))}
      </div>
      {!receivers.some(({ name }) => name.startsWith('otlp')) && (
        <p class="notice">
          This page knows of no OTLP receiver, so the address below is a guess. In a cluster, use that of the
          distributors.
        </p>
      )}
      {to.needsToken && (
        <p>
          First put a token that has the scope <code>traces:write</code> in <code>VIVACE_TOKEN</code>.
        </p>
      )}
      {language ? (
        <>
          <p>Install OpenTelemetry beside the application. Its code stays as it is.</p>
          <Snippet name="Install" text={language.install} />
          <p>Name the service, and start it. Vivace takes only traces, so metrics and logs are turned off.</p>
          <Snippet name="Start" text={`${variables(to)}\n${language.run}`} />
        </>
      ) : (
        <>
          <p>
            Run <code>otelcol --config collector.yaml</code>, and send to <code>http://localhost:14318</code>.
            In an existing Collector, add the exporter to the <code>traces</code> pipeline only.
          </p>
          <Snippet name="Configuration" text={collector(to)} />
        </>
      )}
      {to.http && (
        <>
          <h2>Or send one span</h2>
          <Snippet name="One span" class="command" text={curl(to)} />
        </>
      )}
    </div>
  )
}
