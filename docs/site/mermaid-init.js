mermaid.initialize({ startOnLoad: true, theme: "neutral", sequence: { mirrorActors: false } });
