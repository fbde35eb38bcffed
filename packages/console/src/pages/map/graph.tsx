/**
 * Draws the map at the positions that the server computed. Lines are SVG. Nodes and labels are HTML
 * links on top of them, so they take the keyboard focus and long names are truncated.
 */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { LiveMap, MapEdge } from '../../api/types.ts'
import { IconButton } from '../../components/icon.tsx'
import { ArrowLabel, ArrowLine } from './arrow.tsx'
import { Node } from './node.tsx'

const MARGIN = 16
/** A map that would need a smaller scale to fit scrolls instead, so that it stays legible. */
const FITTED_SCALE_MIN = 0.65
const FITTED_SCALE_MAX = 1.25
const ZOOM_STEP = 1.25

/** It scales to fit its container. */
export function Graph({ map, selected }: { map: LiveMap; selected: MapEdge | undefined }) {
  const frame = useRef<HTMLDivElement>(null)
  const [fitted, setFitted] = useState(1)
  const [zoom, setZoom] = useState(0)
  const [width, height] = [map.width + 2 * MARGIN, map.height + 2 * MARGIN]
  useLayoutEffect(() => {
    const element = frame.current
    if (element === null) return undefined
    const fit = () => {
      const exact = Math.min((element.offsetWidth - 2) / width, (element.offsetHeight - 2) / height)
      setFitted(Math.min(FITTED_SCALE_MAX, Math.max(FITTED_SCALE_MIN, exact)))
    }
    fit()
    const observer = new ResizeObserver(fit)
    observer.observe(element)
    return () => observer.disconnect()
  }, [width, height])

  const scale = fitted * ZOOM_STEP ** zoom
  const size = (factor: number) => ({
    width: `${width * factor}px`,
    height: `${height * factor}px`,
  })
  const transform = `scale(${scale}) translate(${MARGIN}px, ${MARGIN}px)`
  const selectedArrow = map.arrows.find(({ edges }) => selected && edges.includes(selected.id))
  return (
    <section class="card graph" aria-label="Service graph">
      <div class="graph-frame" ref={frame}>
        <div class="graph-extent" style={size(scale)}>
          <div class="graph-canvas" style={{ transform }}>
            <svg width={map.width} height={map.height} aria-hidden="true">
              {map.arrows.map((arrow) => (
                <ArrowLine
                  key={arrow.id}
                  map={map}
                  arrow={arrow}
                  isSelected={arrow === selectedArrow}
                />
              ))}
            </svg>
            {map.arrows.map((arrow) => (
              <ArrowLabel
                key={arrow.id}
                map={map}
                arrow={arrow}
                isSelected={arrow === selectedArrow}
              />
            ))}
            {map.nodes.map((node) => (
              <Node key={node.name} node={node} />
            ))}
          </div>
        </div>
      </div>
      <div class="graph-legend">
        <span class="legend-line">call</span>
        <span class="legend-line event">event</span>
        <span class="declared">declared</span>
        <span class="observed">observed</span>
        <IconButton icon="minus" label="Zoom out" onClick={() => setZoom(Math.max(-5, zoom - 1))} />
        <IconButton icon="plus" label="Zoom in" onClick={() => setZoom(Math.min(4, zoom + 1))} />
      </div>
    </section>
  )
}
