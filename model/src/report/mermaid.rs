//! Steps as a Mermaid sequence diagram. A message is drawn where it arrives.

use super::text::wrap;
use crate::Step;

/// Mermaid moves participants apart until the longest line fits between them.
const LABEL_COLUMNS: usize = 48;

pub(super) fn diagram(legend: &str, steps: &[Step], end: &str) -> String {
    let mut names: Vec<&str> = Vec::new();
    for name in steps.iter().flat_map(|step| step.from.iter().chain(&step.actor)) {
        if let Err(at) = names.binary_search(&name.as_str()) {
            names.insert(at, name);
        }
    }
    if names.is_empty() {
        names.push("system");
    }
    // A name may be a keyword or contain spaces, so it is only ever a label.
    let id = |name: &str| format!("p{}", names.partition_point(|other| *other <= name));
    let all = if names.len() == 1 { "p1".to_owned() } else { format!("p1,p{}", names.len()) };
    let note = |over: &str, text: &str| match text {
        "" => String::new(),
        _ => format!("    Note over {over}: {}\n", label(text)),
    };
    let mut text = "sequenceDiagram\n".to_owned();
    for name in &names {
        text += &format!("    participant {} as {}\n", id(name), label(name));
    }
    text += &note(&all, legend);
    for step in steps {
        let actor = step.actor.as_deref().map_or_else(|| all.clone(), id);
        let mut lines = vec![step.effects.join(", "), step.details.join("\n")];
        match &step.from {
            Some(from) => {
                let arrow = if step.lost { "-x" } else { "->>" };
                text += &format!("    {}{arrow}{actor}: {}\n", id(from), label(&step.event));
            }
            None => lines.insert(0, step.event.clone()),
        }
        text += &note(&actor, lines.join("\n").trim());
    }
    text + &note(&all, end)
}

/// Wraps text, and replaces whatever Mermaid or HTML could interpret with entity codes.
fn label(text: &str) -> String {
    let mut label = String::new();
    for character in wrap(text, LABEL_COLUMNS).join("\n").chars() {
        match character {
            '\n' => label += "<br/>",
            _ if character.is_alphanumeric() || " ()[],.:=@'+-_/".contains(character) => {
                label.push(character);
            }
            _ => label += &format!("#{};", u32::from(character)),
        }
    }
    label
}
